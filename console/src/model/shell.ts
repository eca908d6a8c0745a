/** Words of a command for a POSIX shell. */

/** Quotes a text, if it needs that, so that the shell passes it on as one argument. */
export const quoted = (word: string): string =>
  /^[\w./:,@%+-][\w./:,@%+=-]*$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
