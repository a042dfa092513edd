/**
 * Replicates the event history between servers, so that each knows all events, even from its own downtime. New events
 * are pushed at once. Anti-entropy on connect and every minute repairs gaps, after the local file is loaded.
 *
 * With sparse links only the home servers know all events. A data server sends its own to its home server, which passes
 * them on to the others.
 */
import { type MemberId } from '../../../platform/base/index.ts'
import type { Tasks } from '../../../platform/tasks/index.ts'
import type { HistoryEvent, PeerFrame } from '../../../protocol/wire/index.ts'
import { decodeHistoryEvent, encodeHistoryEvent } from '../../../protocol/wire/index.ts'
import type { ServerTransport } from '../groups/transport.ts'
import type { Directory } from '../members/directory.ts'
import type { EventHistory } from './event-history.ts'

const COMPARE_EVERY_MS = 60_000
/** Maximum events per peer frame, which bounds the work of handling one frame. */
const EVENTS_PER_FRAME = 200

export interface EventExchange {
  /** Pushes new local events to the peers. */
  push(events: readonly HistoryEvent[]): void
  onFrame(from: MemberId, frame: Extract<PeerFrame, { type: 'pastKnown' | 'pastEvents' }>): void
  onUp(peer: MemberId): void
  onDown(peer: MemberId): void
}

type ExchangeContext = {
  readonly self: MemberId
  readonly directory: Pick<Directory, 'isSparse' | 'roleOf'>
  readonly tasks: Tasks
  readonly transport: Pick<ServerTransport, 'send'>
  readonly eventHistory: () => Pick<EventHistory, 'merge' | 'summary' | 'missing' | 'whenLoaded'>
}

/** An incarnation's id begins with its member's. */
function belongsTo(member: MemberId): (event: { readonly run: string }) => boolean {
  const prefix = `${member.toString(16)}.`
  return ({ run }) => run.startsWith(prefix)
}

export function createEventExchange({
  self,
  directory,
  tasks,
  transport,
  eventHistory,
}: ExchangeContext): EventExchange {
  /** Connected peers whose version supports the event exchange. */
  const peers = new Set<MemberId>()
  /**
   * Peers known to have all events so far. Other peers are pushed no new events until they send their version vector,
   * which avoids gaps.
   */
  const upToDate = new Set<MemberId>()
  const hasOnlyOwn = (id: MemberId): boolean => directory.isSparse() && directory.roleOf(id) === 'data'
  const sendSummary = (peer: MemberId): void =>
    eventHistory().whenLoaded(() => {
      if (hasOnlyOwn(self)) return
      const { sinceMs, runs } = eventHistory().summary()
      transport.send(peer, { type: 'pastKnown', sinceMs, runs: hasOnlyOwn(peer) ? runs.filter(belongsTo(peer)) : runs })
    })
  const send = (peer: MemberId, events: readonly HistoryEvent[]): void => {
    for (let from = 0; from < events.length; from += EVENTS_PER_FRAME) {
      const texts = events.slice(from, from + EVENTS_PER_FRAME).map(encodeHistoryEvent)
      if (transport.send(peer, { type: 'pastEvents', events: texts }) !== 'sent') return void upToDate.delete(peer)
    }
  }
  tasks.begin({
    name: 'compare-past',
    everyMs: COMPARE_EVERY_MS,
    step(ended) {
      for (const peer of peers) sendSummary(peer)
      ended()
    },
  })
  const push = (events: readonly HistoryEvent[]): void => {
    for (const peer of upToDate) {
      if (hasOnlyOwn(peer)) upToDate.delete(peer)
      else send(peer, events)
    }
  }
  return {
    push,
    onFrame(from, frame) {
      if (frame.type === 'pastKnown')
        return eventHistory().whenLoaded(() => {
          if (hasOnlyOwn(from)) return
          upToDate.add(from)
          const missing = eventHistory().missing(frame)
          send(from, hasOnlyOwn(self) ? missing.filter(belongsTo(self)) : missing)
        })
      const events = frame.events.flatMap((text) => decodeHistoryEvent(text) ?? [])
      eventHistory().merge(events)
      return hasOnlyOwn(from) ? push(events) : undefined
    },
    onUp(peer) {
      peers.add(peer)
      sendSummary(peer)
    },
    onDown(peer) {
      peers.delete(peer)
      upToDate.delete(peer)
    },
  }
}
