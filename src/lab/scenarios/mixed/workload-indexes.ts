/**
 * Records under a secondary index, which are also written by etcd's plain calls, expire and are undone. Every page, live
 * or not, must equal a scan at its revision (`index-page`), and a live query must catch up (`index-live`). A count in a
 * transaction must exclude phantoms (`index-phantom`).
 */
import { connectClient, type Client, type Following, type Page } from '../../../client/index.ts'
import { LEVELS, text } from '../../../platform/base/index.ts'
import type { Stage } from '../../run-case.ts'
import { type OperationContext, type ScenarioTemplate, startTemplate } from '../scenario-template.ts'
import { spaceOf } from './operator.ts'
import { eventually, hasCode, insist, unless } from './retry.ts'
import type { MixedWorkload } from './workload.ts'

type Ticket = { readonly tags: readonly string[]; readonly rank: number }
type State = {
  readonly stage: Stage
  /** It outlives the workload's other clients, so that its live query can catch up. */
  follower?: Client
  live?: Following<Page<Ticket>> | undefined
  readonly tally: Record<'pages' | 'livePages' | 'bookings' | 'rebuilds' | 'refusals', number>
}

const PREFIX = 'tickets/'
const KEYS = 24
const TAGS = [['a'], ['b'], ['a', 'b'], []] as const
const SHAPE = { limit: 4, count: true } as const

const ticketsOf = (client: Client) => client.with<Ticket>({ prefix: PREFIX })
const byTagOf = (client: Client) => ticketsOf(client).index(['tags[]', 'rank'])
const taggedOf = (client: Client) => byTagOf(client).where({ tags: 'a' })
const seatsOf = (client: Client) => client.with<{ readonly seat: number }>({ prefix: 'seats/' })
const describePage = ({ entries, count }: Page<Ticket>): string =>
  `${entries.map(({ key, value }) => `${key}=${value.rank}`).join()} of ${count}`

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
  const entries = tagged.toSorted((a, b) => a.value.rank - b.value.rank).slice(0, SHAPE.limit)
  const [found, expected] = [describePage(page), describePage({ ...page, entries, count: tagged.length })]
  if (found !== expected) stage.problems.push(`index-page: ${found} at revision ${page.revision}, not ${expected}`)
  tally[kind]++
}

async function write({ client, fraction, integer }: OperationContext): Promise<unknown> {
  const key = `${integer(1, KEYS)}`
  const ticket = { tags: TAGS[integer(2, TAGS.length)] ?? [], rank: integer(3, 20) - 10 }
  if (fraction(4) < 0.1) return ticketsOf(client).deleteRange({ prefix: key })
  if (fraction(4) < 0.3) return ticketsOf(client).put(key, ticket, { ttlSeconds: 2 })
  return client.put(PREFIX + key, JSON.stringify(ticket))
}

async function useIndex({ client, id, fraction }: OperationContext, state: State): Promise<void> {
  const choice = fraction(5)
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
    return page
  } catch (error) {
    const hasLevel = (state.stage.cluster.leader()?.running?.status().level ?? 0) >= LEVELS.indexes
    const isFull = hasCode(error, 'quota-exceeded') || String(error).includes('no room')
    if (isFull || (hasCode(error, 'unimplemented') && !hasLevel)) return undefined
    throw error
  }
}

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'indexes',
  summary: 'clients query, follow and rebuild an index while its records change',
  begin: (stage) => ({
    stage,

    tally: { pages: 0, livePages: 0, bookings: 0, rebuilds: 0, refusals: 0 },
  }),
  async act(turn, state) {
    try {
      await (turn.fraction(0) < 0.5 ? write(turn) : useIndex(turn, state))
    } catch (error) {
      if (hasCode(error, 'unimplemented')) {
        state.tally.refusals++
        return
      }
      if (!hasCode(error, 'index-unavailable')) throw error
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
}

export const INDEXES: MixedWorkload = {
  name: TEMPLATE.name,
  start(stage, { clients }) {
    const hooks = startTemplate(TEMPLATE, stage, clients, TEMPLATE.name)
    return {
      ...hooks,
      check: () => ({ ...hooks.check(), tally: hooks.state.tally }),
      revertible: { prefix: PREFIX, mark: () => ({ until() {} }) },
      checkRestored: async ({ root, name }) =>
        void (await insist(stage, async () => checkFinalPage(spaceOf(root, name), hooks.state))),
    }
  },
}
