/**
 * `skein log`: prints the history of puts and deletes, with timestamps and, if authentication is enabled, user names.
 */
import { strictText, toHex } from '../../platform/base/index.ts'
import type { Client, PastChange } from '../../client/index.ts'
import { EXIT } from '../exit.ts'
import { keyValueJson, RANGE_OPTIONS, rangeOf } from './kv.ts'
import { option, type OptionSpecs, type Parsed } from '../options.ts'
import { onStdoutClosed, type Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { SINCE_HELP, sinceOf } from '../since.ts'

export const LOG_OPTIONS: OptionSpecs = {
  ...RANGE_OPTIONS,
  since: option('TIME', `only changes ${SINCE_HELP} (default: all retained history)`),
}

/** Longer values are truncated to keep each change on one line. `--json` prints them in full. */
const MAX_VALUE_LENGTH = 200

export async function log(client: Client, parsed: Parsed, output: Output): Promise<number> {
  const since = parsed.text('since')
  const keys = parsed.positionals.length === 0 ? { prefix: '' } : rangeOf('log', parsed)
  const history = client.history({ ...keys, ...(since !== undefined && sinceOf(since)) })
  let isOver = false
  onStdoutClosed(() => (isOver = true))
  let count = 0
  for await (const change of history) {
    if (isOver) break
    if (count++ === 0) warnIfCompacted(history.isCut, output)
    print(change, output)
  }
  if (count === 0) {
    warnIfCompacted(history.isCut, output)
    output.progress('skein: nothing has changed')
  }
  return EXIT.ok
}

function warnIfCompacted(isCompacted: boolean | undefined, output: Output): void {
  if (isCompacted === true) output.progress('skein: older changes are missing, because they were compacted')
}

function print({ type, kv, timeMs, user }: PastChange, output: Output): void {
  const time = timeMs === undefined ? undefined : new Date(timeMs).toISOString()
  if (output.json) return output.object({ time, user, type, ...keyValueJson(kv) })
  const timeText = time === undefined ? 'earlier'.padEnd(20) : `${time.slice(0, 19)}Z`
  // Keys and values come last in the line, so that they cannot spoof the user name.
  const action = `${type === 'put' ? 'PUT' : 'DELETE'}${user === undefined ? '' : ` by ${user}`}`
  const value = type === 'put' ? ` = ${truncate(displayBytes(kv.value))}` : ''
  return output.print(inOneLine(`${timeText}  ${kv.modRevision}  ${action}  ${displayBytes(kv.key)}${value}`))
}

function displayBytes(bytes: Uint8Array): string {
  return strictText(bytes) ?? `0x${toHex(bytes)}`
}

function truncate(value: string): string {
  return value.length > MAX_VALUE_LENGTH ? `${value.slice(0, MAX_VALUE_LENGTH)}…` : value
}
