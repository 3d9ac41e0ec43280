/** Sends a request to a user's service. Redirects are not followed, because they could leak a token. */
import { request as httpRequest } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';

/** Returns the HTTP status, and discards the response's body. */
export const sendHttpRequest = (
  url: string,
  options: RequestOptions,
  body: string,
): Promise<number> =>
  new Promise((resolve, reject) => {
    (/^https:/i.test(url) ? httpsRequest : httpRequest)(url, options, (response) => {
      resolve(response.statusCode ?? 0);
      response.destroy();
    })
      .on('error', reject)
      .end(body);
  });
