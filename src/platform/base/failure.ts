/**
 * The table of operational errors. Every error that a user can see has a stable code, a `retryable` flag, a meaning
 * (printed by `skein explain CODE`) and a hint. A failure's `message` describes the occurrence.
 */

/** What all errors with one code have in common. */
export type FailureKind = {
  /** Whether the same call may succeed later. */
  readonly retryable: boolean
  /** What the code means. */
  readonly meaning: string
  /** What to do about it. */
  readonly hint: string
}

const kind = (retryable: boolean, hint: string): Omit<FailureKind, 'meaning'> => ({ retryable, hint })

/** The hint for a server that lost data. An older copy of its directory would forget acknowledged writes and votes. */
const REPLACE =
  'replace the server: skein member replace OLD NEW HOST:PORT, then start the new one on an empty directory with skein server --join. Keep the old directory until then. Never use an older copy of it.'

/** Error codes are stable and never renamed. */
export type FailureCode =
  | 'not-leader'
  | 'no-leader'
  | 'timed-out'
  | 'outcome-unknown'
  | 'too-many-requests'
  | 'transfer-in-progress'
  | 'stopping'
  | 'invalid-request'
  | 'space-unknown'
  | 'space-exists'
  | 'space-elsewhere'
  | 'space-kind'
  | 'too-many-spaces'
  | 'no-slot'
  | 'folders-apart'
  | 'part-moved'
  | 'stale'
  | 'following'
  | 'restoring'
  | 'request-too-large'
  | 'session-stale'
  | 'compacted'
  | 'future-revision'
  | 'lease-not-found'
  | 'lease-exists'
  | 'config-change-refused'
  | 'member-not-found'
  | 'member-exists'
  | 'peer-url-exists'
  | 'not-a-learner'
  | 'learner-not-ready'
  | 'too-many-learners'
  | 'drain-undone'
  | 'not-enough-started'
  | 'unhealthy-cluster'
  | 'member-removed'
  | 'unreachable'
  | 'connection-lost'
  | 'authentication-failed'
  | 'certificate-refused'
  | 'wrong-cluster'
  | 'wrong-instance'
  | 'version-mismatch'
  | 'address-in-use'
  | 'insecure-address'
  | 'unsupported-platform'
  | 'data-in-use'
  | 'data-newer'
  | 'data-mismatch'
  | 'identity-damaged'
  | 'log-damaged'
  | 'engine-damaged'
  | 'disk-full'
  | 'disk-failed'
  | 'quota-exceeded'
  | 'part-full'
  | 'folder-full'
  | 'data-corrupt'
  | 'backup-damaged'
  | 'handed-over'
  | 'object-damaged'
  | 'not-found'
  | 'already-exists'
  | 'precondition-failed'
  | 'permission-denied'
  | 'protocol-error'
  | 'unimplemented'
  | 'cancelled'
  | 'codec-failed'
  | 'contended'
  | 'index-unavailable'
  | 'unique-violation'
  | 'lease-lost'
  | 'job-failed'
  | 'no-result'
  | 'no-cluster-time'
  | 'proof-invalid'
  | 'history-changed'
  | 'usage'
  | 'internal'

/** The `retryable` flag and hint of each error code. The meanings are in `failure-meanings.ts`. */
export const KINDS: Readonly<Record<FailureCode, Omit<FailureKind, 'meaning'>>> = {
  'not-leader': kind(true, 'Retry: servers forward requests once they know the leader.'),
  'no-leader': kind(
    true,
    'Start the servers that `skein status` shows as missing. After `Skein.start`, await `server.ready()`.',
  ),
  'timed-out': kind(false, 'Read the key before writing again, or use a session, which deduplicates retries.'),
  'outcome-unknown': kind(false, 'Read the key to find out, or use a session, which deduplicates retries.'),
  'too-many-requests': kind(true, 'Slow down and retry with backoff, or spread the load over more servers.'),
  'transfer-in-progress': kind(true, 'Retry after a few milliseconds.'),
  stopping: kind(true, 'Use another server.'),
  'invalid-request': kind(false, 'The message says why; see the API’s types or `skein help COMMAND`.'),
  'space-unknown': kind(false, 'Create it with `skein space create NAME`, or use one that `skein space list` shows.'),
  'space-exists': kind(false, 'Use it, or choose another name: `skein space list` shows all.'),
  'space-elsewhere': kind(true, 'Retry: any server forwards the call to a replica.'),
  'space-kind': kind(
    false,
    'Open the space with its `kind`, or use another kind of space. `skein space list` shows the kind of each.',
  ),
  'too-many-spaces': kind(false, 'Delete unused spaces. Separate tenants by key prefix, not by space.'),
  'no-slot': kind(
    false,
    'Raise the minimum with `skein scale set --min N`, or end the policy with `skein scale disable`.',
  ),
  'folders-apart': kind(
    false,
    'Give the keys one partition key, as in `ann/profile` and `ann/orders`, or pass `acrossPartitions: true` to `txn` or `getMany`.',
  ),
  'part-moved': kind(true, 'Retry: Skein’s client finds the right shard.'),
  stale: kind(true, 'Restart or remove the server that the message names, or read without `atMostStaleMs`.'),
  'request-too-large': kind(false, 'Split the value or store a reference to it; paginate large reads.'),
  'session-stale': kind(false, 'Use sequence numbers that grow by one per session.'),
  compacted: kind(false, 'Read at a newer revision.'),
  'future-revision': kind(false, 'Read at the current revision, or wait for it.'),
  'lease-not-found': kind(false, 'Grant a lease, and keep it alive.'),
  'lease-exists': kind(false, 'Omit the id: the server chooses one.'),
  'config-change-refused': kind(false, 'Retry after a second.'),
  'member-not-found': kind(false, 'List the members: skein member list.'),
  'member-exists': kind(false, 'Add the server again to get a new id.'),
  'peer-url-exists': kind(false, 'Use another address, or remove the member that has it.'),
  'not-a-learner': kind(false, 'Nothing to do: skein member list shows the voters.'),
  'learner-not-ready': kind(true, 'Start its server, and wait until it has caught up.'),
  'too-many-learners': kind(false, 'Promote or remove one of them first.'),
  'drain-undone': kind(false, 'Drain it again if needed: skein member drain SERVER.'),
  'not-enough-started': kind(false, 'First start the members that are not running, or add others.'),
  'unhealthy-cluster': kind(
    true,
    'Restart the servers that are down, or replace one: skein member replace OLD NEW HOST:PORT.',
  ),
  'member-removed': kind(
    false,
    'To use the server again, add it as a new member on an empty directory: skein member add NAME HOST:PORT.',
  ),
  unreachable: kind(true, 'Check that it is running and that the address is right.'),
  'connection-lost': kind(true, 'Connect again.'),
  'authentication-failed': kind(
    false,
    'For a client, give a valid user and password: --user NAME. For members, use the same cluster key file on all.',
  ),
  'certificate-refused': kind(
    false,
    'Use a certificate that the server accepts: --tls-cert FILE --tls-key FILE, or the options `cert` and `key` of `tls`. The server’s log has the reason.',
  ),
  'wrong-cluster': kind(
    false,
    'For a server, check the addresses in --cluster. For a client, check its endpoints; if the cluster was restored, read your data again.',
  ),
  'wrong-instance': kind(
    false,
    `Find the server with skein doctor. If its old directory still exists, start it there. Otherwise ${REPLACE}`,
  ),
  'version-mismatch': kind(false, 'Upgrade the older server. It keeps its data.'),
  'address-in-use': kind(false, 'Stop it, or choose another port with --port or --listen.'),
  'insecure-address': kind(false, 'Listen on loopback, configure TLS, or pass --insecure if the network is trusted.'),
  'unsupported-platform': kind(false, 'Install Node.js 24, and run the server on Linux or macOS.'),
  'data-in-use': kind(false, 'Stop that process, or choose another --data.'),
  'data-newer': kind(false, 'Install that version or a newer one on this server: its data is intact.'),
  'data-mismatch': kind(
    false,
    'Point --data at the right directory, or pass the --name and --cluster-token that it was created with.',
  ),
  'identity-damaged': kind(
    false,
    `Restore identity.json from a copy made since this server last started. Without such a copy, ${REPLACE}`,
  ),
  'log-damaged': kind(false, `The server may have lost data that it acknowledged, so ${REPLACE}`),
  'engine-damaged': kind(
    false,
    `Move the directory engine out of the server’s data directory: the server builds a new one if its log still has everything. Otherwise ${REPLACE}`,
  ),
  'disk-full': kind(true, 'Free space on the disk of the data directory.'),
  'disk-failed': kind(
    false,
    `Start the server again once the disk works: it checks its data. If data is lost, ${REPLACE}`,
  ),
  'quota-exceeded': kind(
    false,
    'Delete data, then run `skein reclaim`. Or raise --quota-bytes on every server, then run skein alarm disarm --all-spaces',
  ),
  following: kind(true, 'Use etcd until the operator has run skein follow finish.'),
  restoring: kind(true, 'Wait for skein restore. If it was interrupted, run it again or delete the space.'),
  'part-full': kind(
    true,
    'Write more slowly, or retry after the split: see skein space list. To split ahead of time: skein space split.',
  ),
  'folder-full': kind(false, 'Use more partition keys, delete data, or raise --quota-bytes.'),
  'data-corrupt': kind(
    false,
    'Compare the servers (etcdctl endpoint hashkv). If a majority agrees, replace the others, then disarm the alarm.',
  ),
  'handed-over': kind(false, 'Let this process exit: its successor serves the store. Run one instance at a time.'),
  'backup-damaged': kind(false, 'Use another backup. `skein backup verify FILE` checks whether one is complete.'),
  'object-damaged': kind(
    false,
    'Upload the object again, or delete it and restore it from a backup. `skein bucket verify` lists the damaged objects.',
  ),
  'not-found': kind(false, 'Check the name or path.'),
  'already-exists': kind(
    false,
    'Choose another path or id. For an active job, push with `afterActive`, or wait until it ends.',
  ),
  'index-unavailable': kind(false, 'Correct what the message names, then call `index.build()` or `skein index build`.'),
  'unique-violation': kind(false, 'Choose another value for `details.field`, or run `skein index drop`.'),
  'precondition-failed': kind(false, 'Read the object again, and use its current ETag.'),
  'permission-denied': kind(
    false,
    'Check owner and mode of the path. For keys, the user needs a role that allows them: skein role allow.',
  ),
  'protocol-error': kind(false, 'Check that both sides speak the same protocol.'),
  unimplemented: kind(false, 'See docs/reference/etcd-compatibility.md. If the message names servers, upgrade them.'),
  cancelled: kind(false, 'Repeat the call if you still need the result. The `cause` is the signal’s reason.'),
  'codec-failed': kind(
    false,
    'Use a codec or schema that accepts the stored value: `codecs.bytes` reads any. The `cause` is what the codec threw.',
  ),
  contended: kind(true, 'Retry later, spread the writes over more keys, or take a lock.'),
  'lease-lost': kind(false, 'Stop the protected work, then acquire it again. A longer TTL survives longer pauses.'),
  'job-failed': kind(false, 'Fix the cause, then requeue it.'),
  'no-result': kind(false, 'Push with keepResult.'),
  'no-cluster-time': kind(true, 'Set the clocks of most servers, for example with NTP.'),
  'proof-invalid': kind(
    false,
    'Check that key, value and revision match the write, and that the key is the notary’s. Request a new proof.',
  ),
  'history-changed': kind(
    false,
    'Find out who restored, replaced or compacted the data. Signed changes stay provable. Start a new log in another directory: skein notary run --dir DIR.',
  ),
  usage: kind(false, 'Run `skein help`.'),
  internal: kind(false, 'Please report it with the log.'),
}

/** An operational error as a value. `message` says what happened, where, and what was expected. */
export type Failure = {
  /** The stable error code. */
  readonly code: FailureCode
  /** What happened, for people. */
  readonly message: string
  /** True if the same request may succeed later without any change. */
  readonly retryable: boolean
  /** A one-sentence suggestion for fixing the error. */
  readonly hint: string
  /** Structured fields for programs, such as file, offset, leader or limit. */
  readonly details?: Readonly<Record<string, string | number | bigint | boolean>>
}

/** A `Failure`, or an error with another set of codes, such as S3's. */
export type AnyFailure = Pick<Failure, 'message'> & { readonly code: string }

export function failure(code: FailureCode, message: string, details?: Failure['details']): Failure {
  const { retryable, hint } = KINDS[code]
  return details === undefined ? { code, message, retryable, hint } : { code, message, retryable, hint, details }
}

/** The error thrown by the client and the library, with a stable `code`, `retryable` and a `hint`. */
export class SkeinError extends Error {
  /** Always `SkeinError`. */
  override readonly name = 'SkeinError'
  /** The stable error code. Branch on this, not on the message. */
  readonly code: FailureCode
  /** Whether the same call may succeed later. */
  readonly retryable: boolean
  /** What to do about the error. */
  readonly hint: string
  /** Facts for programs, which depend on the code, such as `compactRevision`. */
  readonly details: NonNullable<Failure['details']>

  /** Wraps a failure, with an optional `cause`. */
  constructor(from: Failure, options?: ErrorOptions) {
    super(from.message, options)
    this.code = from.code
    this.retryable = from.retryable
    this.hint = from.hint
    this.details = from.details ?? {}
  }
}

// A bundler or a test runner may load Skein twice, for `import` and for `require`. `instanceof` holds across both.
const IS_SKEIN_ERROR = Symbol.for('skein.SkeinError')
Object.defineProperty(SkeinError.prototype, IS_SKEIN_ERROR, { value: true })
Object.defineProperty(SkeinError, Symbol.hasInstance, {
  value(this: unknown, value: unknown): boolean {
    const isSubclass = this !== SkeinError
    if (isSubclass) return Function.prototype[Symbol.hasInstance].call(this, value)
    return typeof value === 'object' && value !== null && IS_SKEIN_ERROR in value
  },
})

/** Throws a `SkeinError`. `hint` overrides the code's default hint. */
export function refuse(code: FailureCode, message: string, hint?: string): never {
  throw new SkeinError({ ...failure(code, message), ...(hint !== undefined && { hint }) })
}
