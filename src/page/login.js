/** Login links carry the token in the URL fragment, which keeps it out of access logs. */
'use strict';
function logInFromLink() {
  const match = /^#token=(\w+)$/.exec(location.hash);
  if (match === null) {
    void redirectIfLoggedIn();
    return;
  }
  history.replaceState(null, '', '/');
  const field = /** @type {HTMLInputElement} */ (document.getElementById('token'));
  field.value = match[1] ?? '';
  field.form?.requestSubmit();
}
/**
 * Browsers omit the SameSite=Strict session cookie when following a link from another site. A
 * same-site request reveals whether the user is already logged in.
 */
async function redirectIfLoggedIn() {
  if (location.search !== '') return;
  const { ok } = await fetch('/', { method: 'HEAD' });
  if (ok) location.replace('/?known');
}
addEventListener('hashchange', logInFromLink);
logInFromLink();
