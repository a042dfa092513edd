/** Specific hints for errors whose code's default hint is too general, matched by etcd's and Skein's error texts. */
import { KEY_TOO_LONG, PHRASE, type Failure, type FailureCode } from '../../platform/base/index.ts'

export const FEWER_KEYS = 'Ask for fewer keys at once: `scan` reads page by page.'

const AUTH_HINTS: readonly (readonly [said: RegExp, way: string])[] = [
  [new RegExp(PHRASE.ownerOnly), 'Give the key as --key-file FILE or SKEIN_KEY, or in code as the option `key`.'],
  [
    /user name is empty/,
    'Name a user and its password: --user NAME, or the option `auth`, which `Skein.start` takes in `client`.',
  ],
  [/may not \w+ the space/, 'Use another user, or let root allow this one: skein space allow.'],
  [/permission denied/, 'Use another user, or let root give this one a role that allows it: skein user grant.'],
]

const HINTS: readonly (readonly [said: RegExp | string, way: string])[] = [
  [/key is not provided/, 'Give a key of at least one byte; all keys are those with an empty prefix.'],
  [/duplicate key given in txn/, 'Write each key at most once per transaction; a deleted range counts as a write.'],
  [/too many operations in txn/, 'Split the transaction: a branch has at most 2,000 operations, and 128 on etcd.'],
  [/value is provided/, 'Leave out the value, or `ignoreValue`.'],
  [/lease is provided/, 'Leave out the lease, or `ignoreLease`.'],
  [
    /etcdserver: key not found/,
    'Put the key with a value and a lease first: `ignoreValue` and `ignoreLease` keep what is there.',
  ],
  [/too large lease TTL/, 'Ask for at most 9,000,000,000 seconds.'],
  [KEY_TOO_LONG, 'Use a shorter key, and put the long data in the value.'],
  [PHRASE.watchTooLong, 'Watch a shorter prefix: this one exceeds the limit for names.'],
  [/user name not found/, 'List the users: skein user list.'],
  [PHRASE.noSpacePermission, 'See who may use it: skein space users.'],
  [PHRASE.badSpaceName, 'Choose a name like `orders` or `orders-2`.'],
]

/** Returns a hint specific to this error message, or undefined to use the error code's default hint. */
export function hintFor(
  code: FailureCode,
  message: string,
  writes: boolean,
  { full, maxKeys }: Failure['details'] = {},
): string | undefined {
  if (code === 'request-too-large') return writes ? undefined : FEWER_KEYS
  if (full === 'object-quota')
    return 'See its size: skein bucket list. Give every server the same --object-quota-bytes.'
  // An available space raises no alarm that would have to be disarmed.
  if (full === 'replica-quota') return 'Delete values that are not needed, or raise --quota-bytes.'
  if (maxKeys === 0) return 'Compact the history, which frees what has been deleted: skein reclaim.'
  if (maxKeys !== undefined) return 'Delete in batches of `details.maxKeys` keys. Each makes room for the next.'
  if (code === 'authentication-failed' || code === 'permission-denied')
    return AUTH_HINTS.find(([pattern]) => pattern.test(message))?.[1]
  if (code === 'space-kind' && message.includes(PHRASE.hasOwnUsers))
    return 'Give its users roles: skein user and skein role.'
  if (code === 'unimplemented' && message.includes(PHRASE.newCluster))
    return 'Start the other servers. An embedding application waits for them with `server.ready({ featureLevel: true })`.'
  if (code !== 'invalid-request') return undefined
  return HINTS.find(([said]) => (typeof said === 'string' ? message.includes(said) : said.test(message)))?.[1]
}
