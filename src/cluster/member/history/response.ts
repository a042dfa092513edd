/** Builds the response to `/history`. */
import { memberId, type MemberId } from '../../../platform/base/index.ts'
import { spaceNameOf } from '../../../replication/replica/index.ts'
import type { EventHistoryQuery, HistoryShard, HistoryEvent, HistorySpace } from '../../../protocol/wire/index.ts'
import { LATENCY_BOUNDS_MS } from '../../../protocol/wire/index.ts'
import { HOME_GROUP } from '../groups/home-group.ts'
import { isConnected, type MemberState } from '../member.ts'
import { queuesOf } from './queues.ts'
import type { HistoryView } from './history-view.ts'

/** Events or spaces per chunk of the JSON response. */
const ITEMS_PER_CHUNK = 100

export function historyViewOf(member: MemberState): HistoryView {
  const { eventHistory, clocks, directory } = member
  const members = directory.list().map(({ id }) => memberId(id))
  const isUnreachable = (id: MemberId): boolean => !isConnected(member, id)
  return {
    ...eventHistory.since(),
    nowMs: clocks.agreed.clock.wallMs(),
    servers: members.map((id) => nameIn(member, id)),
    silent: members.filter(isUnreachable).map((id) => nameIn(member, id)),
    spaces: new Map(spacesOf(member)),
  }
}

/** Yields the JSON of an `EventHistoryResponse` in chunks that are each cheap to produce. */
export function* historyOf(
  member: MemberState,
  { after, figures, also }: EventHistoryQuery,
  shardsOf: (events: readonly HistoryEvent[]) => readonly HistoryShard[],
): Generator<string, void, void> {
  const { eventHistory, clocks, settings } = member
  const { mark, events } = eventHistory.since(after)
  const nowMs = Math.round(clocks.agreed.clock.wallMs())
  const head = { name: settings.name, nowMs, mark, latencyBoundsMs: LATENCY_BOUNDS_MS }
  yield `${JSON.stringify(head).slice(0, -1)},"spaces":{`
  yield* jsonChunks(spacesOf(member), ([number, space]) => `"${number}":${JSON.stringify(space)}`)
  yield '},"events":['
  yield* jsonChunks(events, (event) => JSON.stringify(event))
  yield ']'
  if (figures !== undefined) {
    yield ','
    yield* member.metricsHistory.toJsonChunks(figures)
  }
  if (also?.has('days') === true) {
    yield ','
    yield* member.dailyDowntime.toJsonChunks()
  }
  if (also?.has('queues') === true) {
    yield ',"queues":['
    let isFirst = true
    for (const queue of queuesOf(member)) {
      yield queue === undefined ? '' : `${isFirst ? '' : ','}${JSON.stringify(queue)}`
      isFirst &&= queue === undefined
    }
    yield ']'
  }
  if (also?.has('parts') === true) yield `,"parts":${JSON.stringify(shardsOf(eventHistory.since().events))}`
  yield '}\n'
}

function* jsonChunks<T>(all: readonly T[], toJson: (item: T) => string): Generator<string, void, void> {
  for (let from = 0; from < all.length; from += ITEMS_PER_CHUNK)
    yield `${from === 0 ? '' : ','}${all
      .slice(from, from + ITEMS_PER_CHUNK)
      .map(toJson)
      .join()}`
}

const nameIn = ({ settings, directory, self }: MemberState, id: MemberId): string =>
  id === self ? settings.name : directory.nameOf(id)

function spacesOf(member: MemberState): readonly (readonly [number, HistorySpace])[] {
  const home = member.metadata()
  const nameOf = (id: MemberId): string => nameIn(member, id)
  const all: [number, HistorySpace][] = [
    [HOME_GROUP, { name: 'default', servers: home?.status().config.voters.map(nameOf) ?? [] }],
  ]
  for (const space of home?.spaces() ?? [])
    all.push([
      space.number,
      {
        name: spaceNameOf(space),
        ...(space.kind && { kind: space.kind }),
        servers: space.copies.flatMap(({ server, state }) => (state === 'joining' ? [] : [nameOf(server)])),
      },
    ])
  return all
}
