/** The meaning of each error code. Separate from `failure.ts` so that browser bundles can leave it out. */
import type { FailureCode, FailureKind } from './failure.ts'
import { KINDS } from './failure.ts'

const MEANINGS: Readonly<Record<FailureCode, string>> = {
  'not-leader': 'This server does not lead the group, so it cannot decide the request.',
  'no-leader': 'The space has no leader, or too few of its replicas can be reached for a quorum.',
  'timed-out': 'The deadline passed before the servers agreed on the request. It may still take effect.',
  'outcome-unknown':
    'The connection or the leader was lost after the request was sent. It may or may not have taken effect.',
  'too-many-requests': 'The server has reached its limit of unfinished requests.',
  'transfer-in-progress': 'Leadership is being handed to another server.',
  stopping: 'The server is shutting down.',
  'invalid-request': 'The request breaks a rule of the API.',
  'space-unknown': 'No space of this name exists.',
  'space-exists': 'A space of this name exists already.',
  'space-elsewhere': 'The server that was asked has no copy of the space, or none any more.',
  'space-kind':
    'The call is for the other kind of space. Copies of a strong space agree on every write, and each copy of an available space takes writes by itself.',
  'too-many-spaces': 'The cluster has reached its limit of spaces.',
  'folders-apart':
    'A transaction of a wide space may use only one folder: the keys that are equal up to their first slash.',
  'part-moved': 'The part of the wide space that was asked does not have these keys. Nothing was changed.',
  following: 'The cluster is about to take the place of an etcd, and answers no clients yet.',
  restoring: 'The space is being restored from a backup, and answers no clients yet.',
  stale:
    'The read asks for recent data, but no copy within reach is certain to have all of it, because a server with a copy is away.',
  'request-too-large': 'The request, or what it asks for, is larger than the limit.',
  'session-stale': 'The request carries a sequence number that its session has already left behind.',
  compacted: 'The revision asked for has been compacted away.',
  'future-revision': 'The revision asked for does not exist yet.',
  'lease-not-found': 'The lease does not exist: it has expired, was revoked, or was never granted.',
  'lease-exists': 'A lease with this id exists already.',
  'config-change-refused': 'Another membership change is under way, or the leader cannot judge this one yet.',
  'member-not-found': 'The cluster has no such member.',
  'member-exists': 'A member has or had this id, and ids are never used again.',
  'peer-url-exists': 'Another member has this address.',
  'not-a-learner': 'The member is a voter already.',
  'learner-not-ready': 'The learner does not run, or has not caught up with the leader yet.',
  'too-many-learners': 'The cluster has reached its limit of members that do not vote.',
  'drain-undone': 'Somebody has let the server have copies again before all of them had left it.',
  'not-enough-started': 'The change would leave fewer started members than are needed to agree on anything.',
  'unhealthy-cluster': 'The change would leave the cluster without enough servers that answer.',
  'member-removed': 'This server was removed from its cluster, and its data is out of use.',
  unreachable: 'No connection to the server could be made.',
  'connection-lost': 'The connection ended.',
  'authentication-failed':
    'The other side did not prove its identity: a client by its user and password, or a member by the cluster key.',
  'certificate-refused':
    'The server accepts only valid certificates of its authority that are not revoked and have an allowed name.',
  'wrong-cluster': 'The other side belongs to a different cluster.',
  'wrong-instance': 'A member answered with another instance id than before: it has lost its disk.',
  'version-mismatch': 'One server is too old for the other, or for the functions that their cluster uses.',
  'address-in-use': 'Another process listens on this address.',
  'insecure-address': 'A public address without TLS would let anybody in.',
  'unsupported-platform': 'A server cannot run on this operating system or this version of Node.js.',
  'data-in-use': 'Another process uses this data directory.',
  'data-newer': 'A newer version wrote the data, or its cluster uses functions that this version does not know.',
  'data-mismatch': 'The data directory belongs to another server or cluster.',
  'identity-damaged': 'The file with the identity of this server cannot be relied on.',
  'log-damaged': 'The write-ahead log is damaged below the point known to be durable.',
  'engine-damaged': 'The storage engine holds data that fails its checks.',
  'disk-full': 'The disk is full. Writes are refused until there is space.',
  'disk-failed': 'The disk reported an error that leaves the state of written data unknown.',
  'quota-exceeded':
    'The database has reached its quota. All servers refuse writes that would make it larger, and accept deletions.',
  'part-full':
    'A part of the wide space has nearly reached its quota, because it grows faster than it is cut. It accepts deletions and smaller values.',
  'folder-full':
    'One folder of the wide space has nearly reached the quota of a part. It accepts deletions and smaller values.',
  'data-corrupt':
    'The servers’ copies of the data differ. Writes are refused until an operator has decided which copy is right.',
  'backup-damaged': 'The file is not a complete backup of Skein: it was cut short or changed.',
  'not-found': 'The file or directory does not exist.',
  'already-exists': 'The file or directory exists already.',
  'permission-denied': 'The operating system refused access to a file, or the cluster to keys.',
  'protocol-error': 'The other side sent bytes that break the protocol.',
  unimplemented: 'This call is not part of the server, or not every server of the cluster knows it yet.',
  cancelled: 'The caller ended the call by its AbortSignal, before anything could have taken effect.',
  'codec-failed': 'A codec threw while it turned a value into bytes, or bytes into a value.',
  contended: 'In each attempt, another client changed the key between the read and the write.',
  'lease-lost': 'The lease behind a lock, an election, a barrier or a job has ended, and with it what it held.',
  'proof-invalid': 'A proof does not show that a notary with one of the given keys has signed this change.',
  'history-changed':
    'The cluster tells another history than the one that a notary has signed, or a part of it was compacted before the notary saw it.',
  usage: 'The command line is not understood.',
  internal: 'An invariant was broken; this is a bug in Skein.',
}

/** All error codes with their meanings and hints. */
export const FAILURES: Readonly<Record<FailureCode, FailureKind>> = /* @__PURE__ */ withMeanings()

function withMeanings(): Readonly<Record<FailureCode, FailureKind>> {
  const all = Object.entries(KINDS).map(([code, kind]) => [code, { ...kind, meaning: MEANINGS[code as FailureCode] }])
  return Object.fromEntries(all) as Record<FailureCode, FailureKind>
}
