/**
 * Records under a secondary index, which are also written by etcd's plain calls, expire and are undone. Every page, live
 * or not, must equal a scan at its revision (`index-page`), and a live query must catch up (`index-live`). A count in a
 * transaction must exclude phantoms (`index-phantom`). Some records are odd: no index fails for one (`index-total`, INDEX-3),
 * and its counts of odd and unreadable records equal those of a scan (`index-totals`, INDEX-6). A search equals a filter
 * over the records at its revision (`index-search`, SEARCH-1).
 */
import { connectClient, words, type Client, type Following, type Page } from '../../../client/index.ts'
import { text } from '../../../platform/base/index.ts'
import type { Stage } from '../../run-case.ts'
import type { OperationContext, ScenarioTemplate } from '../scenario-template.ts'
import { matchesSearch, SEARCHED, TEXTS } from '../searched-texts.ts'
import { spaceOf } from './operator.ts'
import { eventually, hasCode, unless } from './retry.ts'
import { fromTemplate } from './template-workload.ts'
import type { MixedWorkload } from './workload.ts'

type Ticket = {
  readonly tags: readonly (string | number)[]
  readonly rank: number
  readonly title?: string
  readonly note?: string
}
type State = {
  readonly stage: Stage
  /** It outlives the workload's other clients, so that its live query can catch up. */
  follower?: Client
  live?: Following<Page<Ticket>> | undefined
  readonly tally: Record<'pages' | 'livePages' | 'bookings' | 'rebuilds' | 'oddWrites' | 'searches', number>
}

const PREFIX = 'tickets/'
const KEYS = 24
const TAGS = [['a'], ['b'], ['a', 'b'], []] as const
const LONG_TITLE = 'x'.repeat(1_900)
const OVERSIZED = Array.from({ length: 2_001 }, (_, n) => n)
const SHAPE = { limit: 4, count: true } as const

const ticketsOf = (client: Client) => client.with<Ticket>({ prefix: PREFIX })
const byTagOf = (client: Client) => ticketsOf(client).index(['tags[]', 'title', 'rank'])
const taggedOf = (client: Client) => byTagOf(client).where({ tags: 'a' })
const seatsOf = (client: Client) => client.with<{ readonly seat: number }>({ prefix: 'seats/' })
const describePage = ({ entries, count }: Page<Ticket>): string =>
  `${entries.map(({ key, value }) => `${key}=${value.rank}`).join()} of ${count}`

const compareTickets = ({ title: a = '', rank }: Ticket, { title: b = '', rank: otherRank }: Ticket): number =>
  Number(a > b) - Number(a < b) || rank - otherRank
const isOdd = ({ tags, title }: Ticket): boolean =>
  tags.length > OVERSIZED.length - 1 || (tags.length > 0 && title !== undefined)

async function checkPage(
  client: Client,
  page: Page<Ticket>,
  { stage, tally }: State,
  kind: 'pages' | 'livePages',
): Promise<void> {
  const all = await ticketsOf(client).scan({ revision: page.revision }).all().catch(unless('compacted'))
  if (all === undefined) return
  // The undo operator keeps plain text under the same prefix.
  const tagged = all.filter(({ bytes }) => text(bytes).startsWith('{')).filter(({ value }) => value.tags.includes('a'))
  const entries = tagged.toSorted((a, b) => compareTickets(a.value, b.value)).slice(0, SHAPE.limit)
  const [found, expected] = [describePage(page), describePage({ ...page, entries, count: tagged.length })]
  if (found !== expected) stage.problems.push(`index-page: ${found} at revision ${page.revision}, not ${expected}`)
  tally[kind]++
}

/** A full store may have failed the index, which is then built again. */
async function checkSearch(client: Client, { stage, tally }: State): Promise<void> {
  const byNote = ticketsOf(client).index([words(['note'], { filters: ['tags[]'] }), 'rank'])
  const page = await byNote.where().search(SEARCHED, { tags: 'a' }).page(SHAPE).catch(unless('index-unavailable'))
  if (page === undefined) return byNote.build({ timeoutMs: 2_000 }).catch(unless('index-unavailable'))
  const all = await ticketsOf(client).scan({ revision: page.revision }).all().catch(unless('compacted'))
  if (all === undefined) return
  const readable = all.filter(({ bytes }) => text(bytes).startsWith('{'))
  const matches = readable.filter(({ value }) => value.tags.includes('a') && matchesSearch(value.note))
  const entries = matches.toSorted((a, b) => a.value.rank - b.value.rank).slice(0, SHAPE.limit)
  const [found, expected] = [describePage(page), describePage({ ...page, entries, count: matches.length })]
  if (found !== expected) stage.problems.push(`index-search: ${found} at revision ${page.revision}, not ${expected}`)
  tally.searches++
}

async function write({ client, fraction, integer }: OperationContext, { tally }: State): Promise<unknown> {
  const key = `${integer(1, KEYS)}`
  const ticket = {
    tags: TAGS[integer(2, TAGS.length)] ?? [],
    rank: integer(3, 20) - 10,
    note: TEXTS[integer(7, TEXTS.length)] ?? '',
  }
  if (fraction(4) < 0.1) return ticketsOf(client).deleteRange({ prefix: key })
  if (fraction(4) < 0.3) return ticketsOf(client).put(key, ticket, { ttlSeconds: 2 })
  if (fraction(4) < 0.8) return client.put(PREFIX + key, JSON.stringify(ticket))
  tally.oddWrites++
  const odd = fraction(4) < 0.97 ? { title: LONG_TITLE + integer(6, 3) } : { tags: [...OVERSIZED, ...ticket.tags] }
  return client.put(PREFIX + key, JSON.stringify({ ...ticket, ...odd }))
}

/** Undefined if a write came between the two reads, or the index has not counted yet. */
async function hasRightTotals(client: Client): Promise<boolean | undefined> {
  const { revision } = await taggedOf(client).page(SHAPE)
  const status = (await client.indexes({ prefix: PREFIX })).find(
    ({ prefix, fields }) => prefix === PREFIX && fields[0] === 'tags[]',
  )
  const all = await ticketsOf(client).page({ limit: 1_000 })
  if (all.revision !== revision || all.next !== undefined || status?.oddRecords === undefined) return undefined
  const readable = all.entries.filter(({ bytes }) => text(bytes).startsWith('{'))
  const oddCount = readable.filter(({ value }) => isOdd(value)).length
  return status.oddRecords === oddCount && status.unreadableRecords === all.entries.length - readable.length
}

async function useIndex({ client, id, fraction }: OperationContext, state: State): Promise<void> {
  const choice = fraction(5)
  if (choice < 0.12) return checkSearch(client, state)
  if (choice < 0.4) return checkPage(client, await taggedOf(client).page(SHAPE), state, 'pages')
  if (choice < 0.7) {
    const { simulation, cluster, access } = state.stage
    state.follower ??= connectClient(simulation.process('index-follower').world, {
      ...access,
      endpoints: cluster.endpoints,
    })
    const live = (state.live ??= taggedOf(state.follower).follow({ ...SHAPE, onError: () => (state.live = undefined) }))
    if (live.current.revision > 0) await checkPage(client, live.current, state, 'livePages')
  } else if (choice < 0.97) {
    const seats = seatsOf(client)
    await client.transact(async (tx) =>
      tx.do(seats.op.put(id, { seat: await tx.count(seats.index(['seat']).where()) })),
    )
    state.tally.bookings++
  } else await byTagOf(client).drop()
}

/** A full store may refuse the build. */
async function checkFinalPage(client: Client, state: State): Promise<Page<Ticket> | undefined> {
  try {
    await byTagOf(client).build({ timeoutMs: 10_000 })
    const page = await taggedOf(client).page(SHAPE)
    await checkPage(client, page, state, 'pages')
    await checkSearch(client, state)
    if ((await hasRightTotals(client)) === false) state.stage.problems.push('index-totals: wrong counts of odd records')
    return page
  } catch (error) {
    const isFull = hasCode(error, 'quota-exceeded') || String(error).includes('no room')
    if (isFull) return undefined
    throw error
  }
}

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'indexes',
  summary: 'clients query, follow and rebuild an index while its records change',
  begin: (stage) => ({
    stage,
    tally: { pages: 0, livePages: 0, bookings: 0, rebuilds: 0, oddWrites: 0, searches: 0 },
  }),
  async act(turn, state) {
    try {
      await (turn.fraction(0) < 0.5 ? write(turn, state) : useIndex(turn, state))
    } catch (error) {
      if (!hasCode(error, 'index-unavailable')) throw error
      // Only a failure for a record has a key.
      const isForRecord = error.details?.['key'] !== undefined
      if (isForRecord) state.stage.problems.push(`index-total: ${String(error)}`)
      await byTagOf(turn.client).build({ timeoutMs: 2_000 }).catch(unless('index-unavailable'))
      state.tally.rebuilds++
    }
  },
  async settle(client, state) {
    const { stage } = state
    const hasCaughtUp = await eventually(stage, async () => {
      const page = await checkFinalPage(client, state)
      return page === undefined || state.live === undefined || describePage(state.live.current) === describePage(page)
    })
    if (!hasCaughtUp) stage.problems.push('index-live: a live query has not caught up')
    state.follower?.close()
    const seats = (await seatsOf(client).scan().all()).map(({ value }) => value.seat)
    if (new Set(seats).size < seats.length) stage.problems.push('index-phantom: two transactions have booked one seat')
  },
  check: () => [],
  tally: ({ tally }) => tally,
}

export const INDEXES: MixedWorkload = fromTemplate(TEMPLATE, {
  revertible: { prefix: PREFIX, mark: () => ({ until() {} }) },
  checkRestored: async ({ root, name }, state) => checkFinalPage(spaceOf(root, name), state),
})
