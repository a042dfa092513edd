/** Builds the `skein` command lines that hints suggest, ready to paste. */
import { commandLine } from '../ops/node/index.ts'

export { commandLine, commandName, DEFAULT_DATA } from '../ops/node/index.ts'

/** The hint for starting a cluster. Without a directory, it also explains how to select a running one. */
export function howToStart(directory: string | undefined): string {
  const start = commandLine('up', directory)
  return directory === undefined ? `${start} ; or name a running one with --data DIR or --endpoints HOST:PORT,…` : start
}
