/**
 * Message-level fault injection above a simulated server's peer transport. It drops, duplicates and delays Raft
 * messages, which streams never do but Raft must tolerate (paper, section 5.1). It can also make a server Byzantine,
 * which Raft cannot tolerate.
 *
 * The real transport, with its authentication, runs below. Other frames need ordered, exactly-once delivery and pass
 * untouched, except that a whole snapshot may be duplicated. Without active faults the layer is transparent.
 */
import type { RaftMessage } from '../raft/index.ts'
import { concatBytes, type MemberId } from '../platform/base/index.ts'
import { createLinks, type CreateLinks, type LinksHandlers } from '../replication/transport/index.ts'
import { decodePeerFrame, encodePeerFrame, type PeerFrame } from '../protocol/wire/index.ts'
import type { World } from '../platform/world/index.ts'
import type { Draws } from './sim/keyed-random.ts'

/** Intercepts a Raft message and returns forged replies, or undefined to deliver it to the server. */
export type Listener = (received: RaftMessage) => readonly RaftMessage[] | undefined

/**
 * A fault on inbound Raft messages. `lost`, `repeated` and `late` are probabilities; overlapping effects use the
 * maximum of each.
 */
export type MessageEffect = {
  readonly lost?: number
  readonly repeated?: number
  /** Probability that a message is delayed by up to `latestMs`, and so reordered. */
  readonly late?: number
  readonly latestMs?: number
  readonly listener?: Listener
}

export interface SimMessages {
  /** Creates the server's peer transport on each start. */
  readonly createLinks: CreateLinks
  /** Starts a fault on the server's inbound Raft messages, and returns a function that heals it. */
  impair(effect: MessageEffect): () => void
}

const SNAPSHOT_FRAMES: ReadonlySet<PeerFrame['type']> = new Set(['snapshotStart', 'snapshotChunk', 'snapshotEnd'])

type RaftFrame = Extract<PeerFrame, { readonly type: 'raft' }>
type GroupMessage = RaftFrame['messages'][number]

/** Random draws reserved per message. */
const DRAWS_PER_MESSAGE = 4
/** Only snapshots with fewer frames are duplicated, at most `MAX_REPLAY_DELAY_MS` later. */
const MAX_REPLAYED_FRAMES = 256
const MAX_REPLAY_DELAY_MS = 80

export function createSimMessages(draws: Draws): SimMessages {
  const effects = new Set<MessageEffect>()
  let items = 0
  /** Maximum of each probability and delay over the active message faults. */
  let most = { lost: 0, repeated: 0, late: 0, latestMs: 0 }
  const settle = (): void => {
    most = { lost: 0, repeated: 0, late: 0, latestMs: 0 }
    for (const { lost = 0, repeated = 0, late = 0, latestMs = 0 } of effects) {
      most.lost = Math.max(most.lost, lost)
      most.repeated = Math.max(most.repeated, repeated)
      most.late = Math.max(most.late, late)
      most.latestMs = Math.max(most.latestMs, latestMs)
    }
  }

  /** Drops, delays or duplicates each message, and delivers the rest at once. `isAll`: the batch is unchanged. */
  const applyFaults = (
    world: World,
    messages: readonly GroupMessage[],
    deliver: (messages: readonly GroupMessage[], isAll: boolean) => void,
  ): void => {
    const now: GroupMessage[] = []
    let isAll = true
    for (const message of messages) {
      const item = DRAWS_PER_MESSAGE * items++
      const isLost = draws.fraction(item) < most.lost
      const isLate = !isLost && draws.fraction(item + 1) < most.late
      const isRepeated = !isLost && draws.fraction(item + 3) < most.repeated
      if (isLate) world.clock.setTimer(draws.fraction(item + 2) * most.latestMs, () => deliver([message], false))
      else if (!isLost) now.push(message)
      if (isRepeated) now.push(message)
      isAll &&= !isLost && !isLate && !isRepeated
    }
    if (now.length > 0) deliver(now, isAll)
  }

  /** Records the latest snapshot's frames and may replay them after the last one, unless a new snapshot has started. */
  const snapshotRepeater = (world: World, onFrame: LinksHandlers['onFrame']): LinksHandlers['onFrame'] => {
    let stream: Uint8Array[] = []
    return (from, lane, bytes) => {
      const decoded = decodePeerFrame(bytes)
      if (!decoded.ok || !SNAPSHOT_FRAMES.has(decoded.value.type)) return
      if (decoded.value.type === 'snapshotStart') stream = []
      const mine = stream
      if (mine.length < MAX_REPLAYED_FRAMES) mine.push(bytes.slice())
      if (decoded.value.type !== 'snapshotEnd' || mine.length === MAX_REPLAYED_FRAMES) return
      const item = DRAWS_PER_MESSAGE * items++
      if (draws.fraction(item) >= most.repeated) return
      world.clock.setTimer(draws.fraction(item + 1) * MAX_REPLAY_DELAY_MS, () => {
        if (stream === mine) for (const frame of mine) onFrame(from, lane, frame)
      })
    }
  }

  return {
    createLinks(world, options, handlers) {
      let isClosed = false
      const repeatSnapshots = snapshotRepeater(world, (from, lane, bytes) => {
        if (!isClosed) handlers.onFrame(from, lane, bytes)
      })
      const impaired: LinksHandlers = {
        ...handlers,
        onFrame(from, lane, bytes) {
          const frame = effects.size === 0 ? undefined : raftFrame(bytes)
          if (frame === undefined) {
            if (effects.size > 0 && lane === 'bulk') repeatSnapshots(from, lane, bytes)
            return handlers.onFrame(from, lane, bytes)
          }
          const deliver = (messages: readonly GroupMessage[], isAll: boolean): void => {
            const honest = messages.filter((message) => !lies(from, message))
            if (isClosed || honest.length === 0) return
            handlers.onFrame(from, lane, isAll && honest.length === messages.length ? bytes : encode(honest))
          }
          applyFaults(world, frame.messages, deliver)
        },
      }
      const made = createLinks(world, options, impaired)
      const lies = (from: MemberId, { group, message }: GroupMessage): boolean => {
        for (const { listener } of effects) {
          const replies = listener?.(message)
          if (replies === undefined) continue
          const frame = { type: 'raft', messages: replies.map((answer) => ({ group, message: answer })) } as const
          if (replies.length > 0) made.links.send(from, 'control', encodePeerFrame(frame))
          return true
        }
        return false
      }
      const links = {
        ...made.links,
        close() {
          isClosed = true
          made.links.close()
        },
      }
      return { links, accept: made.accept }
    },
    impair(effect) {
      effects.add(effect)
      settle()
      return () => {
        effects.delete(effect)
        settle()
      }
    },
  }
}

function raftFrame(bytes: Uint8Array): RaftFrame | undefined {
  const decoded = decodePeerFrame(bytes)
  return decoded.ok && decoded.value.type === 'raft' ? decoded.value : undefined
}

function encode(messages: readonly GroupMessage[]): Uint8Array {
  return concatBytes(encodePeerFrame({ type: 'raft', messages }))
}
