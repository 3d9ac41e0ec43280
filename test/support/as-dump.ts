/** Puts the comments of pg_dump around SQL, to imitate a dump that this server cannot write. */
export const asDump = (sql: string): Buffer =>
  Buffer.from(`-- PostgreSQL database dump\n${sql}\n-- PostgreSQL database dump complete\n`);
