/** The reads that were too long for the application's thread. Trying them each time would only delay them. */
import { latin1 } from '../../platform/base/index.ts'
import type { RangeRequest } from '../../protocol/etcd/index.ts'
import type { IndexRead } from './indexes/index-reads.ts'
import type { SelectRead } from './tables/select-cursor.ts'

type Read = RangeRequest | IndexRead | SelectRead

const MAX_REMEMBERED = 1_024
/** Exponential backoff, in calls: the records may have become fewer, and other values may match few. */
const SKIPS = { first: 64, factor: 4, most: 4_096 } as const

/** Equal for the same read at any revision, and for a table's query with any values. */
function nameOf(request: Read): string {
  if (!('select' in request))
    return JSON.stringify({ ...request, revision: 0 }, (_name, value: unknown) =>
      value instanceof Uint8Array ? latin1(value) : value,
    )
  const { table, conditions, search, goal, isGuarded } = request.select
  let name = `${latin1(request.key)} ${table} ${goal.type} ${isGuarded} ${search?.terms.join()}`
  for (const { field, type } of conditions) name += ` ${field} ${type}`
  if (goal.type !== 'rows') return name
  for (const { field } of goal.order.fields) name += ` ${field}`
  return `${name} ${goal.sortedLimit}`
}

export class AbandonedReads {
  readonly #backoffs = new Map<string, { readonly skips: number; skipsLeft: number }>()

  /** Whether this call should go to the server at once. */
  skips(request: Read): boolean {
    if (this.#backoffs.size === 0 || request.rangeEnd.length === 0) return false
    const name = nameOf(request)
    const backoff = this.#backoffs.get(name)
    if (backoff === undefined) return false
    // The call that followed the backoff was not abandoned.
    if (backoff.skipsLeft < 0) this.#backoffs.delete(name)
    return backoff.skipsLeft-- > 0
  }

  add(request: Read): void {
    const name = nameOf(request)
    const last = this.#backoffs.get(name)
    const skips = last === undefined ? SKIPS.first : Math.min(SKIPS.most, SKIPS.factor * last.skips)
    if (last === undefined && this.#backoffs.size === MAX_REMEMBERED) this.#backoffs.clear()
    this.#backoffs.set(name, { skips, skipsLeft: skips })
  }
}
