/**
 * Lists every difference between Skein and Debian's etcd 3.4.23 that `etcd-random.long.test.ts` allows, with its
 * reason. The test counts how often it allows each of them, and fails if it never allows one.
 *
 * The test never sends the following, because etcd's answer would say nothing about Skein's:
 * - tokens while authentication is not enabled: 3.4.23 refuses wrong ones, 3.5 does not look at them
 * - a login with an old token: 3.4.23 refuses it, 3.5 does not look at it
 * - tokens from before authentication was disabled: Skein's are signed and stay valid, like etcd's tokens of the
 *   kind JWT
 * - two permissions of a role that begin with the same key: if one is granted again, etcd may keep its earlier form
 *   beside it
 * - a range that ends before it begins, asked by a user with limited rights: whether etcd refuses it depends on the
 *   user's other permissions and on their order (`etcd-backwards.test.ts`)
 * - a watch from the very revision that is compacted: 3.4.23 does not tell a deletion there
 * - a compaction of revisions that etcd has not yet told a watch
 * - a deletion and a put with ignore_value of the same key in one transaction: 3.4.23 can end with a panic
 * - sorting of more than 12 equal keys: etcd keeps no order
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
