/** The meaning of each error code. Separate from `failure.ts` so that browser bundles can leave it out. */
import { KINDS, type FailureCode, type FailureKind } from './failure.ts'

const MEANINGS: Readonly<Record<FailureCode, string>> = {
  'not-leader': 'This server is not the leader of the Raft group.',
  'no-leader': 'The space has no leader, or too few of its replicas can be reached for a quorum.',
  'timed-out': 'The deadline passed before the request was committed. It may still take effect.',
  'outcome-unknown':
    'The connection or the leader was lost after the request was sent. It may or may not have taken effect.',
  'too-many-requests': 'The server has reached its limit of pending requests.',
  'transfer-in-progress': 'A leader transfer is in progress.',
  stopping: 'The server is shutting down.',
  'invalid-request': 'The request is invalid.',
  'space-unknown': 'No space with this name exists.',
  'space-exists': 'A space with this name already exists.',
  'space-elsewhere': 'This server has no replica of the space.',
  'space-kind': 'This kind of space (strong, available or sharded) does not support the call.',
  'no-slot': 'The scaling policy has no place for this server.',
  'too-many-spaces': 'The cluster has reached its limit of spaces.',
  'folders-apart':
    'By default, a transaction in a sharded space must stay within one partition key: the key prefix up to the first slash.',
  'part-moved': 'The shard no longer owns these keys. Nothing was changed.',
  following: 'The cluster is replicating from an etcd, and rejects clients until the cutover.',
  restoring: 'The space is being restored from a backup, and rejects clients until that completes.',
  stale: 'No reachable replica can guarantee the staleness bound, because another replica is unreachable.',
  'request-too-large': 'The request or its response exceeds a size limit.',
  'session-stale': 'The request’s sequence number is older than its session’s.',
  compacted: 'The requested revision has been compacted.',
  'future-revision': 'The requested revision does not exist yet.',
  'lease-not-found': 'The lease does not exist: it has expired, was revoked, or was never granted.',
  'lease-exists': 'A lease with this id already exists.',
  'config-change-refused': 'Another membership change is in progress, or the leader cannot validate this one yet.',
  'member-not-found': 'The cluster has no such member.',
  'member-exists': 'A current or former member has this id. Ids are never reused.',
  'peer-url-exists': 'Another member has this address.',
  'not-a-learner': 'The member is already a voter, or is a data server.',
  'learner-not-ready': 'The learner is not running, or has not caught up with the leader.',
  'too-many-learners': 'The cluster has reached its limit of learners.',
  'drain-undone': 'The drain was undone before all replicas had left the server.',
  'not-enough-started': 'The change would leave fewer started members than a quorum.',
  'unhealthy-cluster': 'The change would leave too few reachable servers for a quorum.',
  'member-removed': 'This server was removed from its cluster, and cannot start on its data directory again.',
  unreachable: 'The client could not connect to the server.',
  'connection-lost': 'The connection was closed.',
  'authentication-failed': 'Authentication failed: a client’s user and password, or a member’s cluster key.',
  'certificate-refused':
    'The server accepts only valid, unrevoked certificates that its CA signed and that have an allowed name.',
  'wrong-cluster': 'The peer belongs to a different cluster.',
  'wrong-instance': 'A member has lost its data directory, or runs on an outdated copy of it.',
  'version-mismatch': 'A server is too old for its peer, or for the cluster feature level.',
  'address-in-use': 'Another process listens on this address.',
  'insecure-address': 'A non-loopback address without TLS would expose data, keys and passwords to the network.',
  'unsupported-platform': 'A server cannot run on this operating system or this version of Node.js.',
  'data-in-use': 'Another process uses this data directory.',
  'data-newer': 'A newer version wrote the data, or the cluster feature level is above this version’s.',
  'data-mismatch': 'The data directory belongs to another server or cluster.',
  'identity-damaged': 'The server’s identity file is damaged or unreliable.',
  'log-damaged': 'The write-ahead log is corrupt in a part that was already durable.',
  'engine-damaged': 'The storage engine’s data fails its integrity checks.',
  'disk-full': 'The disk is full. Writes are rejected until space is freed.',
  'disk-failed': 'A disk I/O error has left the state of written data unknown.',
  'quota-exceeded': 'The database has reached its quota. Servers reject writes that would grow it, and accept deletes.',
  'part-full':
    'A shard is near its quota, because it grows faster than it is split. It accepts deletes and smaller values.',
  'folder-full': 'One partition key nearly fills a shard’s quota. The shard accepts deletes and smaller values.',
  'data-corrupt': 'The replicas have diverged. Writes are rejected until an operator disarms the CORRUPT alarm.',
  'handed-over':
    'A server with `backup.handOver` has stopped, or has stood by for long enough, because another one has its archive.',
  'backup-damaged': 'The backup is truncated or corrupt.',
  'object-damaged': 'Some of an object’s content is corrupt or missing on every replica.',
  'not-found': 'The file, object, bucket or job does not exist.',
  'already-exists': 'The file, directory or job already exists. A job that is active cannot be replaced.',
  'index-unavailable': 'An index was dropped, or has failed because its build had no room.',
  'unique-violation': 'Two records would have the same value in a field that a view has declared `unique`.',
  'precondition-failed':
    'An object does not meet `ifMatch` or `ifNoneMatch`, or was replaced during its download. In a job, the condition of its transaction has failed, or its code no longer matches its stored steps.',
  'permission-denied': 'The operating system denied access to a file, or the cluster denied access to keys.',
  'protocol-error': 'The peer violated the protocol.',
  unimplemented: 'The server does not implement this call, or not every server in the cluster supports it yet.',
  cancelled: 'The caller’s AbortSignal cancelled the call before it could take effect.',
  'codec-failed': 'A codec threw while encoding or decoding a value.',
  contended: 'The call conflicted with other clients’ writes until its timeout, or in each of its attempts.',
  'lease-lost': 'The lease behind a lock, election, barrier or job has expired or was revoked.',
  'job-failed': 'The job whose result was awaited has used all its attempts, and is in the dead-letter queue.',
  'no-result': 'The job’s result was not kept or has expired, or the job was cancelled.',
  'no-cluster-time':
    'The servers hand out no jobs, because the cluster has never known the time: most servers’ clocks are not set.',
  'proof-invalid': 'The proof does not show that a notary with one of the given keys signed this change.',
  'history-changed':
    'The cluster’s history differs from what the notary signed, or was compacted before the notary saw it.',
  usage: 'The command line is invalid.',
  internal: 'An invariant was violated. This is a bug in Skein.',
}

/** All error codes with their meanings and hints. */
export const FAILURES: Readonly<Record<FailureCode, FailureKind>> = /* @__PURE__ */ withMeanings()

function withMeanings(): Readonly<Record<FailureCode, FailureKind>> {
  const all = Object.entries(KINDS).map(([code, kind]) => [code, { ...kind, meaning: MEANINGS[code as FailureCode] }])
  return Object.fromEntries(all) as Record<FailureCode, FailureKind>
}
