/**
 * Carries frames between replicas on different servers, batching a turn's Raft messages per peer. An undecodable frame
 * or one with a wrong sender id is logged and dropped: the peer is authenticated, so the cause is a bug or version
 * skew.
 *
 * On a congested link, only appends wait their turn. The other Raft messages and lease renewals overtake them, or a
 * burst to some groups would cause elections and expire leases in all. Raft is safe under any reordering, and needs
 * only each group's appends in order to make progress.
 */
import type { GroupId, MemberId } from '../../../platform/base/index.ts'
import type { Lane, Links, SendOptions } from '../../../replication/transport/index.ts'
import type { RaftMessage } from '../../../raft/index.ts'
import type { Transport } from '../../../replication/replica/index.ts'
import { createPeerEncoder, decodePeerFrame, type PeerFrame } from '../../../protocol/wire/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { HOME_GROUP } from './home-group.ts'

export interface ServerTransport {
  of(group: GroupId): Transport
  broadcast(frame: PeerFrame): void
  /** Sends a server-level frame, which belongs to no Raft group, to a peer. */
  send(to: MemberId, frame: PeerFrame): 'sent' | 'full' | 'down'
  /** Decodes a peer's frame. Returns undefined if it must be dropped. */
  decode(from: MemberId, frame: Uint8Array): PeerFrame | undefined
}

/** A turn's Raft messages share one frame up to this size. Nothing can overtake a frame that is being sent. */
const MAX_BATCH_BYTES = 262_144
const URGENT: SendOptions = { isUrgent: true }

type GroupMessage = { readonly group: GroupId; readonly message: RaftMessage }

function entryBytes({ message }: GroupMessage): number {
  if (message.type !== 'append') return 0
  let sizeBytes = 0
  for (const { data } of message.entries) sizeBytes += data.length
  return sizeBytes
}

function isLeaseTraffic({ type }: PeerFrame): boolean {
  return type === 'leaseAsks' || type === 'leaseAnswers'
}

/**
 * Whether a frame for the home group names a sender other than the peer it came from. `groups.ts` checks other groups
 * per message, so that one unknown replica does not get the whole frame dropped.
 */
function hasWrongSender(frame: PeerFrame, from: MemberId): boolean {
  if (frame.type === 'raft')
    return frame.messages.some(({ group, message }) => group === HOME_GROUP && message.from !== from)
  return 'group' in frame && frame.group === HOME_GROUP && namesOtherSender(frame, from)
}

/** Whether a proposal or snapshot frame names a replica other than its sender. */
export function namesOtherSender(frame: PeerFrame, sender: MemberId): boolean {
  if (frame.type === 'proposal') return frame.server !== sender
  return frame.type === 'snapshotStart' && frame.from !== sender
}

export function createTransport(world: World, links: Links, peers: () => readonly MemberId[]): ServerTransport {
  let pending = new Map<MemberId, GroupMessage[]>()
  const encode = createPeerEncoder()

  const flush = (): void => {
    const batches = pending
    pending = new Map()
    for (const [to, batch] of batches) sendBatch(to, batch)
  }

  const sendBatch = (to: MemberId, batch: readonly GroupMessage[]): void => {
    const sendFrame = (messages: readonly GroupMessage[], options?: SendOptions): void =>
      void send(to, 'control', { type: 'raft', messages }, options)
    const sizeBytes = batch.reduce((sum, message) => sum + entryBytes(message), 0)
    if (sizeBytes <= MAX_BATCH_BYTES && !links.isCongested(to, 'control')) return sendFrame(batch)
    const urgent = batch.filter(({ message }) => message.type !== 'append')
    if (urgent.length > 0) sendFrame(urgent, URGENT)
    for (const { group, message } of batch) {
      if (message.type !== 'append') continue
      // The reply to a heartbeat that overtook a probe makes the leader send that probe again.
      const id = `${group} ${message.term} ${message.prevIndex} ${message.entries.length > 0}`
      sendFrame([{ group, message }], { id })
    }
  }

  const send = (to: MemberId, lane: Lane, frame: PeerFrame, options?: SendOptions): 'sent' | 'full' | 'down' =>
    links.send(to, lane, encode(frame), options)

  return {
    of: (group) => ({
      sendRaft(to, message) {
        if (pending.size === 0) world.endOfTurn(flush)
        const list = pending.get(to)
        if (list === undefined) pending.set(to, [{ group, message }])
        else list.push({ group, message })
      },
      sendControl: (to, frame) => send(to, 'control', frame, isLeaseTraffic(frame) ? URGENT : undefined),
      sendBulk: (to, frame) => send(to, 'bulk', frame),
    }),
    send: (to, frame) => send(to, 'control', frame),
    broadcast(frame) {
      for (const peer of peers()) send(peer, 'control', frame)
    },
    decode(from, bytes) {
      const decoded = decodePeerFrame(bytes)
      if (!decoded.ok) {
        world.diagnostics.log('error', 'peer-frame-not-understood', { from, message: decoded.error.message })
        return undefined
      }
      const frame = decoded.value
      if (hasWrongSender(frame, from)) {
        world.diagnostics.log('error', 'peer-speaks-for-another', { from })
        return undefined
      }
      return frame
    },
  }
}
