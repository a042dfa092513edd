/**
 * `skein lock list` shows who holds or waits for which lock. It also lists elections, because their keys look the same.
 */
import { text } from '../../platform/base/index.ts'
import { lockLines, type Client, type Contender } from '../../client/index.ts'
import { spanText } from '../duration.ts'
import { EXIT, usage } from '../exit.ts'
import { commandName } from '../command-name.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'

/** Maximum number of holders or waiters to name per lock. The rest are counted. */
const MAX_LISTED = 5
const MAX_NAME_LENGTH = 100

export async function listLocks(client: Client, words: readonly string[], output: Output): Promise<number> {
  const [prefix = '', ...extra] = words
  if (extra.length > 0) usage(`usage: ${commandName()} lock list [NAME]`)
  const { lines, hidden } = await lockLines(client, { prefix })
  for (const { name, holders, waiting } of lines) {
    if (output.json) {
      for (const holder of holders) output.object({ ...contenderJson(holder), state: 'held' })
      for (const waiter of waiting) output.object({ ...contenderJson(waiter), state: 'waits' })
    } else output.print(inOneLine(`${text(name)}: ${describeLock(holders, waiting)}`))
  }
  if (lines.length === 0 && !output.json) output.print('no locks are held')
  if (hidden > 0) output.progress(`skein: ${hidden} leases have keys that this user may not read`)
  return EXIT.ok
}

/** The JSON form of a holder or waiter. The lock's name is its key without the trailing lease id. */
function contenderJson({ key, lease, token, holder, sinceMs, by }: Contender): Readonly<Record<string, unknown>> {
  const keyText = text(key)
  const since = sinceMs === undefined ? undefined : new Date(sinceMs).toISOString()
  const id = BigInt.asUintN(64, lease).toString(16)
  return { name: keyText.slice(0, keyText.lastIndexOf('/')), lease: id, token, holder, since, by }
}

function describeLock(holders: readonly Contender[], waiting: readonly Contender[]): string {
  const holdersText = listContenders(holders, (contender) => {
    if (contender.sinceMs === undefined) return describeContender(contender)
    return `${describeContender(contender)} for ${spanText(Math.max(0, Date.now() - contender.sinceMs))}`
  })
  if (waiting.length === 0) return holdersText
  return `${holdersText}; ${listContenders(waiting, describeContender)} ${waiting.length === 1 ? 'waits' : 'wait'}`
}

function listContenders(contenders: readonly Contender[], describe: (contender: Contender) => string): string {
  const names = contenders.slice(0, MAX_LISTED).map(describe).join(', ')
  return contenders.length > MAX_LISTED ? `${names} and ${contenders.length - MAX_LISTED} more` : names
}

function describeContender({ by, sinceMs, holder, lease }: Contender): string {
  if (by === undefined) return holder ?? `lease ${BigInt.asUintN(64, lease).toString(16)}`
  const shortened = by.length > MAX_NAME_LENGTH ? `${by.slice(0, MAX_NAME_LENGTH)}…` : by
  // In an election, `by` is the candidate's proposed value, which may not identify it: add the lease holder's name.
  return sinceMs === undefined && holder !== undefined ? `${shortened} from ${holder}` : shortened
}
