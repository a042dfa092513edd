/** The commands that findings recommend. */

/**
 * What only the caller knows: how people call the command in the place where they read the findings, and which servers
 * were asked.
 */
export type Commands = {
  /** The command's name, such as `skein` or `./skein`. */
  readonly name: string
  /** Returns a whole command that works on this cluster. `words` are what follows the command's name. */
  readonly line: (words: string) => string
  /** Which servers were asked, as the end of a sentence, such as `at 127.0.0.1:7701`. */
  readonly place: string
  /** What to do if no server answers. `problems` says why there was no answer, each in a few words. */
  readonly howToReach: (problems: readonly string[]) => string
}
