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
const NAMED = 5
const MAX_NAME_LENGTH = 100

export async function listLocks(client: Client, words: readonly string[], output: Output): Promise<number> {
  const [prefix = '', ...more] = words
  if (more.length > 0) usage(`usage: ${commandName()} lock list [NAME]`)
  const { lines, hidden } = await lockLines(client, { prefix })
  for (const { name, holders, waiting } of lines) {
    if (output.json) {
      for (const one of holders) output.object({ ...plain(one), state: 'held' })
      for (const one of waiting) output.object({ ...plain(one), state: 'waits' })
    } else output.print(inOneLine(`${text(name)}: ${sentence(holders, waiting)}`))
  }
  if (lines.length === 0 && !output.json) output.print('no locks are held')
  if (hidden > 0) output.progress(`skein: ${hidden} leases have keys that this user may not read`)
  return EXIT.ok
}

/** The JSON form of a holder or waiter. The lock's name is its key without the trailing lease id. */
function plain({ key, lease, token, holder, sinceMs, by }: Contender): Readonly<Record<string, unknown>> {
  const whole = text(key)
  const since = sinceMs === undefined ? undefined : new Date(sinceMs).toISOString()
  const id = BigInt.asUintN(64, lease).toString(16)
  return { name: whole.slice(0, whole.lastIndexOf('/')), lease: id, token, holder, since, by }
}

function sentence(holders: readonly Contender[], waiting: readonly Contender[]): string {
  const held = listed(holders, (place) => {
    if (place.sinceMs === undefined) return whoIs(place)
    return `${whoIs(place)} for ${spanText(Math.max(0, Date.now() - place.sinceMs))}`
  })
  if (waiting.length === 0) return held
  return `${held}; ${listed(waiting, whoIs)} ${waiting.length === 1 ? 'waits' : 'wait'}`
}

function listed(places: readonly Contender[], say: (place: Contender) => string): string {
  const named = places.slice(0, NAMED).map(say).join(', ')
  return places.length > NAMED ? `${named} and ${places.length - NAMED} more` : named
}

function whoIs({ by, sinceMs, holder, lease }: Contender): string {
  if (by === undefined) return holder ?? `lease ${BigInt.asUintN(64, lease).toString(16)}`
  const said = by.length > MAX_NAME_LENGTH ? `${by.slice(0, MAX_NAME_LENGTH)}…` : by
  // In an election, `by` is the candidate's proposed value, which may not identify it: add the lease holder's name.
  return sinceMs === undefined && holder !== undefined ? `${said} from ${holder}` : said
}
