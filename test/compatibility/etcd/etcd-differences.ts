/**
 * The differences from Debian's etcd 3.4.23 that `etcd-random.long.test.ts` allows, with reasons. The test fails if one
 * of them never occurs.
 *
 * The test never sends these, because etcd's response would be no reference for Skein's:
 * - tokens while auth is disabled: 3.4.23 rejects invalid ones, 3.5 ignores them
 * - Authenticate with an old token: 3.4.23 rejects it, 3.5 ignores it
 * - tokens from before auth was disabled: Skein's are signed and stay valid, like etcd's JWT tokens
 * - two permissions of a role with the same start key: if one is granted again, etcd may keep its old form too
 * - a reversed range from a user with limited permissions: etcd's response depends on the user's other permissions and
 *   their order (`etcd-reversed-ranges.long.test.ts`)
 * - a watch from exactly the compacted revision: 3.4.23 omits a deletion there
 * - compaction of revisions that etcd has not yet sent to a watch
 * - a delete and a put with ignore_value of one key in one transaction: 3.4.23 can panic
 * - sorting more than 12 equal keys: etcd's sort is unstable
 */
export const DIFFERENCES = {
  'a refusal since 3.5':
    'etcd 3.5 asks for a right, a user or root where 3.4.23 lets everybody through: nested transactions, prev_kv and leases in transactions, calls about leases, compactions, watches without an end',
  'an empty transaction': 'its answer tells the revision, which etcd tells everybody and Skein only users',
  'a permission for no key': 'etcd 3.5 refuses it, 3.4.23 takes it',
  'an open watch': 'Skein ends a watch whose user may no longer read the keys, etcd goes on with it',
  'a watch from a negative revision': 'etcd 3.5 refuses it at once, 3.4.23 ends it later',
} as const

export type Difference = keyof typeof DIFFERENCES
