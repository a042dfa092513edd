/**
 * The peer transport: dials, accepts and authenticates connections between members, and delivers whole frames. Each
 * pair of members has two connections (lanes), `control` and `bulk`.
 * Start with `links.ts` (all connections of a member), then `link.ts` (one of them).
 *
 * Guarantees: (1) every frame comes from a member that proved, with fresh nonces from both sides, that it holds the
 * cluster key; within a connection frames arrive once, intact and in order, but for urgent ones (`send-queue.ts`); (2) nothing is delivered before the peer's
 * instance id is stored, nor from another instance, cluster, protocol or key, and both sides report why; (3) both sides
 * agree on one connection per lane, even after simultaneous dials; a dead one is detected within `SILENCE_MS` + 2
 * `TICK_MS` (`session.ts`) and redialled; (4) a turn's small frames are sent in one write; (5) queues, memory for
 * unauthenticated peers and the dial rate are bounded; (6) `onUp` and `onDown` alternate, and frames arrive only
 * between them; a pause lasts no longer than its connection.
 * Never: interprets or retransmits frames, or encrypts (TLS does).
 * Source: RFC 8446 (transcript-bound proofs, record layer), RFC 2104 (HMAC), RFC 4271 section 6.8 (connection
 * collisions).
 */
export { createLinks } from './links.ts'
export { INSTANCE_BYTES } from './handshake-messages.ts'
export { createPassiveDecoder } from './passive-decoder.ts'
export { detectPeer } from './detect-peer.ts'
export {
  accessKeySecret,
  equalProofs,
  keyFingerprint,
  clientKeyOf,
  memberToken,
  proveKey,
  signOfflineToken,
  signToken,
} from './secrets.ts'
export type { CreateLinks, Lane, LineageCheck, Links, LinksHandlers, LinksOptions, Peer, SendOptions } from './types.ts'
