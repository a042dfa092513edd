/** Describes a page of a query to `live-queries.ts`: how to read it, on what it depends, and which others equal it. */
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import { hasTerms } from '../../../protocol/wire/index.ts'
import { decoderOf, type Codec } from '../../base/codec.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { Entry } from '../entry.ts'
import type { PageShape } from './conditions.ts'
import { cursorAt } from './cursors.ts'
import type { LiveQueries } from './live-queries.ts'
import { atOneRevision, countSelected, coveredBy, plansOf, selectPage } from './selection.ts'
import type { RowRange, SelectedRows, Selection, SendRead } from './selection.ts'
import type { KnownCount, LiveSpec } from './shared-query.ts'

export type LivePageRequest<T> = PageShape &
  RowRange & { readonly codec: Codec<T>; readonly entry: (kv: KeyValue) => Entry<T> }

const NO_ROWS: SelectedRows = { rows: [], next: undefined, through: undefined }

export function liveSpecOf<T>(live: LiveQueries, selection: Selection, request: LivePageRequest<T>): LiveSpec<T> {
  const { codec, after, limit, reverse, withCount } = request
  const plans = plansOf(selection)
  const [{ definition, layout }] = plans as [(typeof plans)[number]]
  const intervals = plans.map(({ interval }) => interval)
  const functions = [live.identityOf(decoderOf(codec)), live.identityOf(selection.accepts)]
  const select = async (send: SendRead): Promise<SelectedRows> =>
    limit === 0 ? NO_ROWS : selectPage(selection, request, send)

  const readNewest = async (limits: CallOptions) =>
    atOneRevision(live.host, limits, async (send) => ({
      selected: await select(send),
      count: withCount ? await countSelected(selection, send) : 0,
    }))
  const readAt = async ({ revision, count }: KnownCount, limits: CallOptions) => {
    const selected = await select(async (branch, read) => branch.read({ ...read, revision }, limits))
    return { result: { selected, count }, revision }
  }
  return {
    definition,
    layout,
    name: JSON.stringify([functions, intervals, plans.map(({ terms }) => terms), after, limit, reverse, withCount]),
    intervals,
    // Each interval has a branch for each list of terms.
    hasTerms: (elements) => plans.some(({ terms = [] }) => hasTerms(elements, terms)),
    accepts: selection.accepts,
    isCounted: withCount,
    async read(known, limits) {
      const { result, revision } = await (known === undefined ? readNewest(limits) : readAt(known, limits))
      const { rows, next, through } = result.selected
      const page = {
        entries: rows.map(({ kv }) => request.entry(kv)),
        next: next === undefined ? undefined : cursorAt(plans, next, reverse),
        ...(withCount && { count: result.count }),
        revision,
      }
      return { page, windows: limit === 0 ? [] : plans.map((plan) => coveredBy(plan, request, through)) }
    },
  }
}
