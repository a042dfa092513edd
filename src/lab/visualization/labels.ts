/** Short labels for a run's messages, calls and log entries. */
import { strictText } from '../../platform/base/index.ts'
import { decodeConfigEntry, type RaftMessage, type Entry } from '../../raft/index.ts'
import { type CommandKind, decodeCommand, decodePeerFrame, type PeerFrame } from '../../protocol/wire/index.ts'
import {
  COMPACTION_REQUEST,
  DELETE_RANGE_REQUEST,
  DELETE_RANGE_RESPONSE,
  LEASE_GRANT_REQUEST,
  LEASE_GRANT_RESPONSE,
  LEASE_KEEP_ALIVE_REQUEST,
  LEASE_KEEP_ALIVE_RESPONSE,
  LEASE_REVOKE_REQUEST,
  PUT_REQUEST,
  PUT_RESPONSE,
  RANGE_REQUEST,
  RANGE_RESPONSE,
  TXN_REQUEST,
  TXN_RESPONSE,
  WATCH_REQUEST,
  WATCH_RESPONSE,
  type RequestOp,
  type TxnRequest,
  type WatchRequest,
} from '../../protocol/etcd/index.ts'

/** Message categories. The run viewer colours and filters messages by category. */
export const TOPICS = ['log', 'vote', 'heartbeat', 'read', 'snapshot', 'call', 'other'] as const
export type Topic = (typeof TOPICS)[number]
export type MessageLabel = { readonly topic: Topic; readonly text: string }

/** Keys and values longer than this are truncated in message labels. */
const MAX_TEXT_LENGTH = 40
const MAX_OPERATIONS = 4

/** Returns a label for each message in one peer protocol frame. */
export function describeFrame(bytes: Uint8Array): readonly MessageLabel[] {
  const frame = decodePeerFrame(bytes)
  if (!frame.ok) return [{ topic: 'other', text: `${bytes.length} bytes` }]
  if (frame.value.type === 'raft') return frame.value.messages.map(({ message }) => describeRaftMessage(message))
  return [describeOtherFrame(frame.value)]
}

function describeRaftMessage(message: RaftMessage): MessageLabel {
  const { term } = message
  switch (message.type) {
    case 'append': {
      const { entries, prevIndex, prevTerm, commit } = message
      const last = prevIndex + entries.length
      const range = entries.length === 0 ? 'nothing' : entries.length === 1 ? `${last}` : `${prevIndex + 1} to ${last}`
      return { topic: 'log', text: `append ${range} after ${prevIndex}/t${prevTerm}, commit ${commit}, term ${term}` }
    }
    case 'appendReply':
      return message.rejected
        ? { topic: 'log', text: `refuses to append after ${message.index}, has ${message.hintIndex}, term ${term}` }
        : { topic: 'log', text: `has ${message.index} on disk, term ${term}` }
    case 'commit':
      return { topic: 'log', text: `commit ${message.commit}, term ${term}` }
    case 'vote': {
      const { preVote, lastIndex, lastTerm } = message
      return {
        topic: 'vote',
        text: `${preVote ? 'would you vote' : 'vote'} for me in term ${term}? log ends ${lastIndex}/t${lastTerm}`,
      }
    }
    case 'voteReply': {
      const { preVote, granted } = message
      const answer = preVote
        ? granted
          ? 'would vote'
          : 'would not vote'
        : granted
          ? 'votes for it'
          : 'does not vote for it'
      return { topic: 'vote', text: `${answer}, term ${term}` }
    }
    case 'heartbeat':
      return { topic: 'heartbeat', text: `heartbeat, commit ${message.commit}, term ${term}${roundOf(message.round)}` }
    case 'heartbeatReply':
      return { topic: 'heartbeat', text: `heard, term ${term}${roundOf(message.round)}` }
    case 'readIndex':
      return { topic: 'read', text: `read index? #${numberOf(message.context)}` }
    case 'readIndexReply':
      return {
        topic: 'read',
        text: message.refused
          ? `no read index #${numberOf(message.context)}`
          : `read at ${message.index} #${numberOf(message.context)}`,
      }
    case 'snapshot':
      return { topic: 'snapshot', text: `snapshot at ${message.meta.index}, term ${term}` }
    case 'timeoutNow':
      return { topic: 'vote', text: `take over now, term ${term}` }
    default:
      return message satisfies never
  }
}

/** Shortens a ReadIndex request id, which is a per-server counter. */
const numberOf = (context: number): number => context % 10_000
const roundOf = (round: number): string => (round === 0 ? '' : `, reads ${round}`)

function describeOtherFrame(frame: Exclude<PeerFrame, { type: 'raft' }>): MessageLabel {
  switch (frame.type) {
    case 'proposal':
      return { topic: 'log', text: `propose ${describeCommand(frame.command)}` }
    case 'proposalRefused':
      return { topic: 'log', text: `does not propose it: ${frame.code}` }
    case 'snapshotStart':
      return { topic: 'snapshot', text: `snapshot at ${frame.index}/t${frame.indexTerm} begins` }
    case 'snapshotChunk':
      return { topic: 'snapshot', text: `chunk ${frame.sequence} of the snapshot, ${frame.pairs.length} pairs` }
    case 'snapshotEnd':
      return { topic: 'snapshot', text: `the snapshot ends, ${frame.pairs} pairs` }
    case 'snapshotProgress':
      return { topic: 'snapshot', text: `has ${frame.received} parts` }
    case 'snapshotAck':
      return {
        topic: 'snapshot',
        text: frame.accepted ? 'has the snapshot' : `refuses the snapshot: ${frame.failure?.code ?? ''}`,
      }
    case 'leaseAsks':
      return { topic: 'read', text: `${frame.asks.length} lease requests` }
    case 'leaseAnswers':
      return { topic: 'read', text: `${frame.answers.length} lease responses` }
    case 'hashRequest':
      return { topic: 'other', text: `which hash has revision ${frame.revision}?` }
    case 'indexHash':
      return { topic: 'other', text: `hash of indexes ${frame.hash.toString(16)}` }
    case 'hashReply':
      return {
        topic: 'other',
        text: frame.result === undefined ? 'has no hash' : `hash ${frame.result.hash.toString(16)}`,
      }
    case 'spaces':
      return { topic: 'other', text: `serves ${frame.copies.length} spaces` }
    case 'causal':
      return { topic: 'other', text: describeCrdtMessage(frame.message) }
    case 'mark':
    case 'markRequest':
    case 'addresses':
    case 'report':
    case 'upgradeNotice':
      return { topic: 'other', text: frame.type }
    case 'level':
      return { topic: 'other', text: `announces feature level ${frame.level}` }
    case 'version':
      return { topic: 'other', text: `runs version ${frame.version}` }
    case 'clock':
      return { topic: 'other', text: `clock at ${frame.wallMs}` }
    case 'pastKnown':
      return { topic: 'other', text: `knows ${frame.runs.length} server incarnations` }
    case 'pastEvents':
      return { topic: 'other', text: `sends ${frame.events.length} history events` }
    case 'metadataRequest':
      return { topic: 'other', text: `asks for the metadata since ${frame.since}` }
    case 'metadataRecords':
      return { topic: 'other', text: `${frame.records.length} metadata records` }
    case 'metadataReply':
      return { topic: 'other', text: `has the metadata at ${frame.position?.index ?? 0}` }
    case 'clocks':
      return { topic: 'other', text: 'clocks of the voters' }
    case 'backfill':
      return { topic: 'other', text: frame.isRunning ? 'is still copying' : 'has finished copying' }
    case 'reports':
      return { topic: 'other', text: `reports on ${frame.reports.length} servers` }
    case 'stopping':
      return { topic: 'other', text: 'is about to stop' }
    default:
      return frame satisfies never
  }
}

function describeCrdtMessage(message: Extract<PeerFrame, { type: 'causal' }>['message']): string {
  if (message.type === 'changes') return `${message.changes.length} changes of an available space`
  if (message.type === 'cells') return `${message.cells.length} entries for anti-entropy`
  if (message.type === 'more') return `has compared ${message.taken} chunks`
  return message.type === 'have' ? 'sends its version vector' : 'requests missing changes'
}

/** Returns a short label for a Raft log entry: the proposed command or configuration. */
export function describeEntry({ type, data }: Pick<Entry, 'type' | 'data'>): string {
  if (type === 'config') {
    const decoded = decodeConfigEntry(data)
    if (!decoded.ok) return 'members'
    const { voters, votersOutgoing } = decoded.value.config
    return `${voters.length} voters${votersOutgoing.length === 0 ? '' : `, from ${votersOutgoing.length}`}`
  }
  return data.length === 0 ? 'new leader' : describeCommand(data)
}

const BODIES: Partial<Readonly<Record<CommandKind, string>>> = {
  put: '/etcdserverpb.KV/Put',
  deleteRange: '/etcdserverpb.KV/DeleteRange',
  txn: '/etcdserverpb.KV/Txn',
  compact: '/etcdserverpb.KV/Compact',
}

function describeCommand(data: Uint8Array): string {
  const command = decodeCommand(data)
  if (!command.ok) return `${data.length} bytes`
  const path = BODIES[command.value.kind]
  return path === undefined ? command.value.kind : describeRequest(path, command.value.body)
}

type Words = (bytes: Uint8Array) => string | undefined

/** Label formatters, by gRPC method path, for the requests whose arguments the viewer shows. */
const REQUESTS: ReadonlyMap<string, Words> = new Map<string, Words>([
  [
    '/etcdserverpb.KV/Range',
    (bytes) => labelWith(RANGE_REQUEST.decode(bytes), (range) => describeOp({ type: 'range', range })),
  ],
  ['/etcdserverpb.KV/Put', (bytes) => labelWith(PUT_REQUEST.decode(bytes), (put) => describeOp({ type: 'put', put }))],
  [
    '/etcdserverpb.KV/DeleteRange',
    (bytes) =>
      labelWith(DELETE_RANGE_REQUEST.decode(bytes), (deleteRange) => describeOp({ type: 'deleteRange', deleteRange })),
  ],
  ['/etcdserverpb.KV/Txn', (bytes) => labelWith(TXN_REQUEST.decode(bytes), describeTxn)],
  [
    '/etcdserverpb.KV/Compact',
    (bytes) => labelWith(COMPACTION_REQUEST.decode(bytes), ({ revision }) => `compact ${revision}`),
  ],
  ['/etcdserverpb.Watch/Watch', (bytes) => labelWith(WATCH_REQUEST.decode(bytes), describeWatch)],
  [
    '/etcdserverpb.Lease/LeaseGrant',
    (bytes) => labelWith(LEASE_GRANT_REQUEST.decode(bytes), ({ ttl }) => `grant a lease of ${ttl} s`),
  ],
  [
    '/etcdserverpb.Lease/LeaseRevoke',
    (bytes) => labelWith(LEASE_REVOKE_REQUEST.decode(bytes), ({ id }) => `revoke lease ${hex(id)}`),
  ],
  [
    '/etcdserverpb.Lease/LeaseKeepAlive',
    (bytes) => labelWith(LEASE_KEEP_ALIVE_REQUEST.decode(bytes), ({ id }) => `renew lease ${hex(id)}`),
  ],
])

const ANSWERS: ReadonlyMap<string, Words> = new Map<string, Words>([
  ['/skein.v1.Server/ProveKey', () => 'proves the cluster key'],
  [
    '/etcdserverpb.KV/Range',
    (bytes) =>
      labelWith(RANGE_RESPONSE.decode(bytes), ({ header, kvs, count }) => {
        const [first] = kvs
        const found =
          kvs.length === 1 && first !== undefined ? `${show(first.key)} = ${show(first.value)}` : `${count} keys`
        return `${kvs.length === 0 ? 'nothing' : found}${at(header?.revision)}`
      }),
  ],
  [
    '/etcdserverpb.KV/Put',
    (bytes) => labelWith(PUT_RESPONSE.decode(bytes), ({ header }) => `written${at(header?.revision)}`),
  ],
  [
    '/etcdserverpb.KV/DeleteRange',
    (bytes) =>
      labelWith(
        DELETE_RANGE_RESPONSE.decode(bytes),
        ({ header, deleted }) => `${deleted} deleted${at(header?.revision)}`,
      ),
  ],
  [
    '/etcdserverpb.KV/Txn',
    (bytes) =>
      labelWith(
        TXN_RESPONSE.decode(bytes),
        ({ header, succeeded }) => `${succeeded ? 'done' : 'comparison failed'}${at(header?.revision)}`,
      ),
  ],
  [
    '/etcdserverpb.Watch/Watch',
    (bytes) =>
      labelWith(WATCH_RESPONSE.decode(bytes), ({ header, created, canceled, events }) =>
        created ? 'watches' : canceled ? 'closes the watch' : `${events.length} events${at(header?.revision)}`,
      ),
  ],
  [
    '/etcdserverpb.Lease/LeaseGrant',
    (bytes) => labelWith(LEASE_GRANT_RESPONSE.decode(bytes), ({ id, ttl }) => `lease ${hex(id)}, ${ttl} s`),
  ],
  [
    '/etcdserverpb.Lease/LeaseKeepAlive',
    (bytes) => labelWith(LEASE_KEEP_ALIVE_RESPONSE.decode(bytes), ({ id, ttl }) => `lease ${hex(id)}, ${ttl} s`),
  ],
])

export function describeRequest(path: string, bytes: Uint8Array): string {
  return REQUESTS.get(path)?.(bytes) ?? nameOf(path)
}

export function describeResponse(path: string, bytes: Uint8Array): string {
  return ANSWERS.get(path)?.(bytes) ?? `${nameOf(path)}: ${bytes.length} bytes`
}

/** Returns `MemberList` for `/etcdserverpb.Cluster/MemberList`. */
export function nameOf(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1)
}

function labelWith<T>(
  decoded: { readonly ok: true; readonly value: T } | { readonly ok: false },
  words: (value: T) => string,
): string | undefined {
  return decoded.ok ? words(decoded.value) : undefined
}

function describeTxn({ compare, success, failure }: TxnRequest): string {
  const [first] = compare
  const condition =
    first === undefined ? '' : `if ${compare.length === 1 ? show(first.key) : `${compare.length} comparisons`}: `
  const otherwise = failure.length === 0 ? '' : `, else ${several(failure)}`
  return `${condition}${several(success)}${otherwise}`
}

function several(ops: readonly RequestOp[]): string {
  const shown = ops.slice(0, MAX_OPERATIONS).map(describeOp).join('; ')
  return ops.length > MAX_OPERATIONS ? `${shown}; and ${ops.length - MAX_OPERATIONS} more` : shown
}

function describeOp(op: RequestOp): string {
  switch (op.type) {
    case 'range':
      return `get ${keys(op.range)}${op.range.serializable ? ' (serializable)' : ''}`
    case 'put':
      return `put ${show(op.put.key)} = ${show(op.put.value)}`
    case 'deleteRange':
      return `delete ${keys(op.deleteRange)}`
    case 'txn':
      return `(${describeTxn(op.txn)})`
    case 'take':
      return `take ${op.take.most === 1 ? 'a job' : `${op.take.most} jobs`} of ${show(op.take.queue)}`
    case 'enqueue':
      return `enqueue ${op.enqueue.jobs.length} to ${show(op.enqueue.queue)}`
    case 'packed':
      return `packed jobs of ${show(op.packed.queue)}`
    case 'none':
      return 'nothing'
    default:
      return op satisfies never
  }
}

function describeWatch(request: WatchRequest): string {
  if (request.type !== 'create') return request.type === 'cancel' ? 'cancel a watch' : 'watch progress?'
  const { startRevision } = request.create
  return `watch ${keys(request.create)}${startRevision === 0 ? '' : ` from ${startRevision}`}`
}

function keys({ key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }): string {
  return rangeEnd.length === 0 ? show(key) : `${show(key)} to ${show(rangeEnd)}`
}

const at = (revision: number | undefined): string => (revision === undefined ? '' : ` at revision ${revision}`)
const hex = (id: bigint): string => id.toString(16)

/** Formats a key or value for a label, without the trailing dots with which some scenarios pad values. */
function show(bytes: Uint8Array): string {
  const whole = strictText(bytes)?.replace(/\.+$/, '')
  if (whole === undefined) return `${bytes.length} bytes`
  if (whole === '\0') return 'all'
  return whole.length > MAX_TEXT_LENGTH ? `${whole.slice(0, MAX_TEXT_LENGTH)}…` : whole
}
