/** How health findings phrase the `skein` commands that they recommend as fixes. */

/** Caller-specific wording for fixes: how the CLI is invoked, and which endpoints were probed. */
export type Commands = {
  /** The command's name, such as `skein` or `./skein`. */
  readonly name: string
  /** Builds a full command line for this cluster from the arguments `words`. */
  readonly line: (words: string) => string
  /** The probed endpoints as a phrase, such as `at 127.0.0.1:7701`. */
  readonly place: string
  /** The advice if no server responds. `problems` are the short connection errors. */
  readonly howToReach: (problems: readonly string[]) => string
}
