/**
 * Mutual challenge-response authentication with the cluster key, for both roles (pure).
 *
 *     dialler                                        acceptor
 *     hello: ids, lane, versions, nonce         ->
 *                                               <-   challenge: ids, versions, protocol chosen, nonce, proof
 *     finish: last session, proof               ->
 *                                               <-   ready: proof, or removed: proof
 *
 * Either side may replace its last message with `changed: proof` if the peer's instance id has changed.
 * `challenge` and `finish` carry the lineage mark last seen of the other side. A dialler that lacks its mark sends
 * `behind` for `finish`, and gets `outdated: proof` unless the acceptor lacks its own too.
 *
 * A proof is an HMAC over a role label and the transcript so far, which prevents reflection, replay, splicing and
 * downgrade. The caller gets `proved` before its side's last message, and may reject the peer. Session keys derive from
 * the whole transcript. Messages are bounded, and bad ones yield `malformed`, never an exception. Encryption is left to
 * TLS.
 */
import { concatBytes, EMPTY } from '../../platform/base/index.ts'
import {
  type Decoded,
  decodeMessage,
  encodeMessage,
  type ReportedReason,
  type Introduction,
  MAX_MESSAGE_BYTES,
  type Refusal,
  type RefusalReason,
  SESSION_BYTES,
} from './handshake-messages.ts'
import { MAGIC } from './detect-peer.ts'
import { equalProofs, PROOF_BYTES, prove } from './secrets.ts'
import type { Lane } from './types.ts'

/** The local member's identity, protocol range and cluster key. */
export type LocalMember = {
  readonly cluster: bigint
  readonly self: bigint
  readonly instance: Uint8Array
  readonly process: Uint8Array
  readonly lowest: number
  readonly highest: number
  readonly key: Uint8Array
  /** During a rotation. A connection uses the acceptor's signing key, so only the dialler needs this one. */
  readonly acceptedKey?: Uint8Array | undefined
  readonly lastMarkOf?: (peer: bigint) => Uint8Array | undefined
}

/** A peer that has proved possession of the cluster key. */
export type AuthenticatedPeer = {
  readonly member: bigint
  readonly instance: Uint8Array
  readonly process: Uint8Array
  readonly lane: Lane
  readonly protocol: number
  /** The dialling process's dial counter. */
  readonly attempt: number
  /** Id of the dialler's previous session on this lane (control or bulk), or zeros if there was none. */
  readonly last: Uint8Array
  /** The last lineage mark that the peer has seen of this server. */
  readonly mark?: Uint8Array
  /** The dialler lacks the mark that this server has seen of it. */
  readonly isBehind?: boolean
}

/** The result of a completed handshake: session id and keys. */
export type SessionKeys = {
  readonly id: Uint8Array
  readonly sendKey: Uint8Array
  readonly receiveKey: Uint8Array
  /** Received bytes that follow the last handshake message and belong to the session. */
  readonly rest: Uint8Array
}

export type Step =
  | { readonly type: 'wait' }
  | { readonly type: 'send'; readonly bytes: Uint8Array }
  | { readonly type: 'proved'; readonly who: AuthenticatedPeer }
  | { readonly type: 'open'; readonly agreement: SessionKeys }
  /**
   * This side rejects the handshake. `claimed` is the peer's unauthenticated identity, `bytes` the rejection message to
   * send.
   */
  | { readonly type: 'refuse'; readonly reason: ReportedReason; readonly claimed: Claimed; readonly bytes: Uint8Array }
  | { readonly type: 'refused'; readonly refusal: Refusal }
  /** An authenticated member reports that this server was removed from the cluster. */
  | { readonly type: 'removed' }
  /** The acceptor confirms that only this server lacks a mark. */
  | { readonly type: 'outdated' }
  /** The authenticated member `by` has pinned a different instance id for this server. */
  | { readonly type: 'changed'; readonly by: bigint }
  | { readonly type: 'malformed'; readonly message: string }

export type Claimed = {
  readonly member?: bigint
  readonly cluster?: bigint
  readonly lowest?: number
  readonly highest?: number
}

const LABEL = {
  challenge: 'skein link 1: acceptor',
  finish: 'skein link 1: dialler',
  ready: 'skein link 1: ready',
  removed: 'skein link 1: removed',
  changed: 'skein link 1: changed',
  behind: 'skein link 1: behind',
  outdated: 'skein link 1: outdated',
  session: 'skein link 1: session',
  toAcceptor: 'skein link 1: key to acceptor',
  toDialler: 'skein link 1: key to dialler',
} as const

const WAIT: Step = { type: 'wait' }
const NO_PROOF: Uint8Array = new Uint8Array(PROOF_BYTES)
export const NO_SESSION: Uint8Array = new Uint8Array(SESSION_BYTES)
/** Limit on buffered handshake bytes. A peer that sends more without waiting for a reply speaks another protocol. */
const MAX_WAITING_BYTES = 2 * (MAGIC.length + MAX_MESSAGE_BYTES)

export function encodeRefusal(localMember: LocalMember, reason: RefusalReason): Uint8Array {
  const { cluster, self: member, lowest, highest } = localMember
  return encodeMessage({ type: 'refusal', reason, cluster, member, lowest, highest })
}

function introduce(localMember: LocalMember, nonce: Uint8Array): Introduction {
  const { self: member, instance, process, lowest, highest } = localMember
  return { member, instance, process, lowest, highest, nonce }
}

/** Returns the highest protocol version that both peers support, or undefined if there is none. */
function negotiateProtocol(
  a: { lowest: number; highest: number },
  b: { lowest: number; highest: number },
): number | undefined {
  const protocol = Math.min(a.highest, b.highest)
  return protocol >= Math.max(a.lowest, b.lowest) ? protocol : undefined
}

/** Fills a handshake message's last field with an HMAC over the transcript up to that field. */
function withProof(key: Uint8Array, label: string, transcript: readonly Uint8Array[], message: Uint8Array): Uint8Array {
  const proof = prove(key, label, [...transcript, message.subarray(0, -PROOF_BYTES)])
  message.set(proof, message.length - PROOF_BYTES)
  return message
}

function isProven(key: Uint8Array, label: string, transcript: readonly Uint8Array[], message: Uint8Array): boolean {
  const proof = prove(key, label, [...transcript, message.subarray(0, -PROOF_BYTES)])
  return equalProofs(proof, message.subarray(-PROOF_BYTES))
}

function deriveSessionKeys(
  key: Uint8Array,
  transcript: readonly Uint8Array[],
  role: 'dialler' | 'acceptor',
  rest: Uint8Array,
): SessionKeys {
  const toAcceptor = prove(key, LABEL.toAcceptor, transcript)
  const toDialler = prove(key, LABEL.toDialler, transcript)
  return {
    id: prove(key, LABEL.session, transcript).subarray(0, SESSION_BYTES),
    sendKey: role === 'dialler' ? toAcceptor : toDialler,
    receiveKey: role === 'dialler' ? toDialler : toAcceptor,
    rest,
  }
}

/** Buffers received bytes until a handshake message is complete. */
function createInbox(): {
  take(bytes: Uint8Array, first: boolean): Decoded
  /** Removes and returns the buffered bytes that follow the last decoded handshake message. */
  rest(): Uint8Array
} {
  let waiting: Uint8Array = EMPTY
  return {
    take(bytes, first) {
      waiting = waiting.length === 0 ? bytes : concatBytes([waiting, bytes])
      const decoded = decodeMessage(waiting, first)
      if (decoded.type === 'message') waiting = waiting.subarray(decoded.raw.length)
      return decoded.type === 'need-more' && waiting.length > MAX_WAITING_BYTES ? { type: 'malformed' } : decoded
    },
    rest() {
      const rest = waiting
      waiting = EMPTY
      return rest
    },
  }
}

const malformed = (message: string): Step => ({ type: 'malformed', message })

function encodeInstanceChanged(key: Uint8Array, transcript: readonly Uint8Array[]): Uint8Array {
  return withProof(key, LABEL.changed, transcript, encodeMessage({ type: 'changed', proof: NO_PROOF }))
}

export interface DiallerHandshake {
  /** The encoded hello message, which the dialler sends first. */
  readonly hello: Uint8Array
  receive(bytes: Uint8Array): Step
  /**
   * Returns the dialler's final handshake message. Call this or `rejectInstance` once the peer is authenticated
   * (`proved`).
   */
  finish(last: Uint8Array, type?: 'finish' | 'behind'): Uint8Array
  /** Returns the authenticated `changed` message: the acceptor's instance id differs from the pinned one. */
  rejectInstance(): Uint8Array
}

export function createDiallerHandshake(
  localMember: LocalMember,
  to: bigint,
  lane: Lane,
  attempt: number,
  nonce: Uint8Array,
): DiallerHandshake {
  const { cluster, acceptedKey } = localMember
  let { key } = localMember
  const hello = encodeMessage({ type: 'hello', lane, cluster, to, attempt, ...introduce(localMember, nonce) })
  const inbox = createInbox()
  let transcript: readonly Uint8Array[] = [hello]
  let stage: 'challenge' | 'asking' | 'ready' = 'challenge'

  return {
    hello,
    receive(bytes) {
      // While this side is still checking the peer's instance id, the peer may only abort the handshake.
      const decoded = inbox.take(bytes, false)
      if (decoded.type === 'need-more') return WAIT
      if (decoded.type !== 'message') return malformed('the peer is not a member')
      const { message, raw } = decoded
      if (message.type === 'refusal') return { type: 'refused', refusal: message }
      if (stage === 'challenge' && message.type === 'challenge') {
        const { member, lowest, highest, protocol, instance, process, mark } = message
        const refuse = (reason: ReportedReason): Step => ({
          type: 'refuse',
          reason,
          claimed: { member, lowest, highest },
          bytes: encodeRefusal(localMember, reason),
        })
        if (acceptedKey !== undefined && isProven(acceptedKey, LABEL.challenge, transcript, raw)) key = acceptedKey
        if (!isProven(key, LABEL.challenge, transcript, raw)) return refuse('proof')
        if (member !== to) return refuse('wrong-member')
        if (negotiateProtocol(localMember, message) !== protocol) return refuse('version')
        transcript = [...transcript, raw]
        stage = 'asking'
        const who = { member, instance, process, lane, protocol, attempt, last: NO_SESSION, ...(mark && { mark }) }
        return { type: 'proved', who }
      }
      if (stage === 'ready' && message.type === 'ready') {
        if (!isProven(key, LABEL.ready, transcript, raw)) return malformed('the last proof is wrong')
        return { type: 'open', agreement: deriveSessionKeys(key, transcript, 'dialler', inbox.rest()) }
      }
      if (stage === 'ready' && (message.type === 'removed' || message.type === 'outdated')) {
        return isProven(key, LABEL[message.type], transcript, raw)
          ? { type: message.type }
          : malformed('the last proof is wrong')
      }
      if (stage === 'ready' && message.type === 'changed') {
        return isProven(key, LABEL.changed, transcript, raw)
          ? { type: 'changed', by: to }
          : malformed('the last proof is wrong')
      }
      return malformed(`a ${message.type} out of turn`)
    },
    finish(last, type = 'finish') {
      const mark = localMember.lastMarkOf?.(to)
      const finish = withProof(key, LABEL[type], transcript, encodeMessage({ type, last, mark, proof: NO_PROOF }))
      transcript = [...transcript, finish]
      stage = 'ready'
      return finish
    },
    rejectInstance: () => encodeInstanceChanged(key, transcript),
  }
}

export interface AcceptorHandshake {
  receive(bytes: Uint8Array): Step
  /**
   * Accepts an authenticated dialler: returns the `ready` message and the session keys. After `proved`, call this,
   * `rejectRemoved` or `rejectInstance`.
   */
  accept(): { readonly bytes: Uint8Array; readonly agreement: SessionKeys }
  /** Returns the authenticated `removed` message: the dialler is no longer a member. */
  rejectRemoved(): Uint8Array
  rejectOutdated(): Uint8Array
  /** Returns the authenticated `changed` message: the dialler's instance id differs from the pinned one. */
  rejectInstance(): Uint8Array
}

export function createAcceptorHandshake(localMember: LocalMember, nonce: Uint8Array): AcceptorHandshake {
  const { key } = localMember
  const inbox = createInbox()
  let transcript: readonly Uint8Array[] = []
  let stage: 'hello' | 'finish' | 'asking' = 'hello'
  let proven: Omit<AuthenticatedPeer, 'last'> | undefined

  const refuse = (reason: ReportedReason, claimed: Claimed): Step => ({
    type: 'refuse',
    reason,
    claimed,
    bytes: encodeRefusal(localMember, reason),
  })

  return {
    receive(bytes) {
      const decoded = inbox.take(bytes, stage === 'hello')
      if (decoded.type === 'need-more') return WAIT
      if (decoded.type === 'other-version') return refuse('version', {})
      if (decoded.type !== 'message') return malformed('a message that no member sends')
      const { message, raw } = decoded
      if (message.type === 'refusal') return { type: 'refused', refusal: message }
      if (stage === 'hello' && message.type === 'hello') {
        const { member, cluster, lowest, highest, instance, process, lane, attempt } = message
        const claimed = { member, cluster, lowest, highest }
        if (cluster !== localMember.cluster) return refuse('wrong-cluster', claimed)
        if (message.to !== localMember.self || member === localMember.self) return refuse('wrong-member', claimed)
        const protocol = negotiateProtocol(localMember, message)
        if (protocol === undefined) return refuse('version', claimed)
        const mark = localMember.lastMarkOf?.(member)
        const bare = encodeMessage({
          type: 'challenge',
          protocol,
          mark,
          proof: NO_PROOF,
          ...introduce(localMember, nonce),
        })
        const challenge = withProof(key, LABEL.challenge, [raw], bare)
        transcript = [raw, challenge]
        proven = { member, instance, process, lane, protocol, attempt }
        stage = 'finish'
        return { type: 'send', bytes: challenge }
      }
      const isLast = message.type === 'finish' || message.type === 'behind' || message.type === 'changed'
      if (stage === 'finish' && isLast && proven !== undefined) {
        if (!isProven(key, LABEL[message.type], transcript, raw)) return refuse('proof', { member: proven.member })
        if (message.type === 'changed') return { type: 'changed', by: proven.member }
        transcript = [...transcript, raw]
        stage = 'asking'
        const { type, last, mark } = message
        return {
          type: 'proved',
          who: { ...proven, last, ...(mark && { mark }), ...(type === 'behind' && { isBehind: true }) },
        }
      }
      return malformed(`a ${message.type} out of turn`)
    },
    rejectInstance: () => encodeInstanceChanged(key, transcript),
    rejectRemoved: () => withProof(key, LABEL.removed, transcript, encodeMessage({ type: 'removed', proof: NO_PROOF })),
    rejectOutdated: () =>
      withProof(key, LABEL.outdated, transcript, encodeMessage({ type: 'outdated', proof: NO_PROOF })),
    accept() {
      const bytes = withProof(key, LABEL.ready, transcript, encodeMessage({ type: 'ready', proof: NO_PROOF }))
      return { bytes, agreement: deriveSessionKeys(key, transcript, 'acceptor', inbox.rest()) }
    },
  }
}
