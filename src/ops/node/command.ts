/** The command's name for hints: `skein` if it is installed, `./skein` in a checkout. */
import { existsSync } from 'node:fs'
import { quote } from '../../platform/base/index.ts'

export function commandName(): string {
  const { env } = process
  const override = env['SKEIN_COMMAND']?.trim()
  if (override !== undefined && override !== '') return override
  return env['npm_lifecycle_event'] !== undefined && existsSync('skein') ? './skein' : 'skein'
}

/** The directory of a cluster on this machine, unless `--data` names another one. */
export const DEFAULT_DATA = './skein-data'

/** Builds a `skein` command line for a hint, with `--data` if the cluster's `directory` is not the default. */
export function commandLine(words: string, directory: string = DEFAULT_DATA): string {
  return `${commandName()} ${words}${directory === DEFAULT_DATA ? '' : ` --data ${quote(directory)}`}`
}

/** The exit code of a server that its cluster has removed. */
export const EXIT_REMOVED = 6
