/**
 * Creates, lists and revokes access keys. A secret is derived from the id and the cluster key, so it appears in no log,
 * snapshot or backup. The id encodes the owner:
 *
 * - `SKEINA…`: created while auth was disabled, when anyone could. Invalid once auth is enabled.
 * - `SKEINR…`: root, with all permissions.
 * - `SKEINU…`: the user whose number follows.
 * - `SKEIND` plus the rest of such an id: used in a download or upload URL that a server presigns for a user. Its secret is
 *   never disclosed, it has no record to revoke, and the URL expires: after a minute, or a shared link within a week.
 *   It ends with a part of the cluster's identity, because a restore assigns user numbers again.
 */
import { latin1, ok, type Done } from '../../platform/base/index.ts'
import type { S3Error } from './errors.ts'
import type { OperationContext } from './context.ts'
import {
  ACCESS_KEYS,
  accessKeyKey,
  decodeCreation,
  encodeCreation,
  deleteOp,
  putOp,
  prefixRange,
} from '../metadata/index.ts'

/** Access key id prefixes. Ids have 20 characters like AWS's, which some clients check. */
const KINDS = { open: 'SKEINA', root: 'SKEINR', user: 'SKEINU' } as const
const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'
const ID_CHARACTERS = 20
const NUMBER_CHARACTERS = 5
export const ID_RANDOM_BYTES = 14

export type AccessKey = { readonly id: string; readonly createdMs: number }
/** An access key's owner: `open` (created while auth was disabled), root, or a user number. */
export type KeyOwner = 'open' | 'root' | number

export function accessKeyId(owner: KeyOwner, random: Uint8Array): string {
  const start = typeof owner === 'number' ? KINDS.user + digitsOf(owner) : KINDS[owner]
  return (start + Array.from(random, (byte) => LETTERS[byte & 31]).join('')).slice(0, ID_CHARACTERS)
}

const ID_PREFIX = 'SKEIN'
const DOWNLOAD_PREFIX = `${ID_PREFIX}D`

/** Returns an access key id for a download URL that a server presigns for this owner. */
export function downloadKeyId(owner: KeyOwner, random: Uint8Array, identity: bigint | undefined): string {
  const id = (DOWNLOAD_PREFIX + accessKeyId(owner, random).slice(ID_PREFIX.length)).slice(0, ID_CHARACTERS)
  return identity === undefined ? id : id + lettersOf(identity)
}

const IDENTITY_CHARACTERS = 10
const lettersOf = (identity: bigint): string =>
  Array.from({ length: IDENTITY_CHARACTERS }, (_, at) => LETTERS[Number((identity >> BigInt(5 * at)) & 31n)]).join('')

/** Which cluster has presigned a URL. Other ids, and those of servers before 0.8.0, count as this cluster's. */
export function issuerOf(id: string, identity: bigint | undefined): 'this' | 'other' | 'unknown' {
  if (!isDownloadKeyId(id) || id.length <= ID_CHARACTERS) return 'this'
  if (identity === undefined) return 'unknown'
  return id.slice(ID_CHARACTERS) === lettersOf(identity) ? 'this' : 'other'
}

export const isDownloadKeyId = (id: string): boolean => id.startsWith(DOWNLOAD_PREFIX)

/** Whether the id has the format of a Skein access key id. */
export const isKeyId = (id: string): boolean => /^SKEIN[ARU][A-Z2-7]{14}$/.test(id)

function digitsOf(user: number): string {
  const digits = Array.from({ length: NUMBER_CHARACTERS }, (_, at) => LETTERS[Math.floor(user / 32 ** at) % 32])
  return digits.reverse().join('')
}

export function ownerOf(id: string): KeyOwner {
  if (isDownloadKeyId(id)) return ownerOf(ID_PREFIX + id.slice(DOWNLOAD_PREFIX.length))
  if (id.startsWith(KINDS.root)) return 'root'
  if (!id.startsWith(KINDS.user)) return 'open'
  const digits = id.slice(KINDS.user.length, KINDS.user.length + NUMBER_CHARACTERS)
  return Array.from(digits).reduce((number, digit) => number * 32 + LETTERS.indexOf(digit), 0)
}

export function addKey(
  { store, clock }: Pick<OperationContext, 'store' | 'clock'>,
  id: string,
  untilMs: number,
  done: Done<AccessKey, S3Error>,
): void {
  const key = { id, createdMs: Math.floor(clock.wallMs()) }
  const request = { compare: [], success: [putOp(accessKeyKey(id), encodeCreation(key))], failure: [] }
  store.commit(request, { untilMs }, (result) => done(result.ok ? ok(key) : result))
}

/** Deletes an access key. This takes effect at once, because every S3 request reads the access key's record. */
export function revokeKey(
  { store }: Pick<OperationContext, 'store'>,
  id: string,
  untilMs: number,
  done: Done<void, S3Error>,
): void {
  const request = { compare: [], success: [deleteOp(accessKeyKey(id))], failure: [] }
  store.commit(request, { untilMs }, (result) => done(result.ok ? ok() : result))
}

export function listKeys(
  { store }: Pick<OperationContext, 'store'>,
  untilMs: number,
  done: Done<readonly AccessKey[], S3Error>,
): void {
  store.read([prefixRange(ACCESS_KEYS)], untilMs, (responses) => {
    if (!responses.ok) return done(responses)
    return done(
      ok(
        (responses.value[0]?.kvs ?? []).map((stored) => {
          const creation = decodeCreation(stored.value)
          return {
            id: latin1(stored.key).slice(ACCESS_KEYS.length),
            createdMs: creation.ok ? creation.value.createdMs : 0,
          }
        }),
      ),
    )
  })
}
