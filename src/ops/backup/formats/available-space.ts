/**
 * Backups of available (CRDT) spaces, in the same file format as those of strong spaces: the records of
 * `AvailableSpace.backup` keyed by sequence number, then the space's settings, then any non-root users.
 */
import type { Result } from '../../../platform/base/index.ts'
import { concatBytes, EMPTY, equalBytes, SkeinError, startsWith, utf8 } from '../../../platform/base/index.ts'
import type { Client, SpaceInfo } from '../../../client/index.ts'
import type { BackupPair, HashFunctions, SpaceSettings, SpaceUserView } from '../../../protocol/wire/index.ts'
import {
  createBackupEncoder,
  decodeSpaceSettings,
  SPACE_USERS_RESPONSE,
  encodeSpaceSettings,
  permissionFromNumber,
  permissionToNumber,
  PROTECTED_SPACE,
} from '../../../protocol/wire/index.ts'

/** The feature level in the header: this format has not changed since. */
const LEVEL = 4

/** The space id that marks a backup of an available space. No strong space has this id. */
const SPACE = 0xffff

const AUTH_STATUS_MS = 2_000

const USERS = utf8('users')
/**
 * The key prefix of the record with the space's settings. They are encoded in the key, so versions before 0.5.0 skip
 * them.
 */
const SETTINGS = utf8('settings')

export function settingsInAvailable({ key }: BackupPair): Result<readonly SpaceSettings[]> | undefined {
  return startsWith(key, SETTINGS) ? decodeSpaceSettings(key.subarray(SETTINGS.length)) : undefined
}

export function settingsOfInfo({ shard, wanted, leadZone = '' }: SpaceInfo): SpaceSettings {
  return { start: shard?.from ?? EMPTY, copies: wanted, leadZone }
}

export const isAvailableBackup = ({ space, group }: { readonly space: number; readonly group: number }): boolean =>
  space === SPACE && group === 0

export async function* saveAvailableSpace(
  checksums: HashFunctions,
  client: Client,
  space: SpaceInfo,
  isEmpty: boolean = false,
): AsyncGenerator<Uint8Array> {
  const { name, clusterId } = space
  const encoder = createBackupEncoder(checksums)
  const users = await usersToSave(client, name)
  const position = { index: 0, term: 0, revision: 0, compactedRevision: -1 }
  yield encoder.header({ clusterId, memberId: 0n, group: 0, space: SPACE, ...position, level: LEVEL })
  let number = 0
  for await (const value of isEmpty ? [] : client.space(name, { kind: 'available' }).backup.save()) {
    const key = new Uint8Array(8)
    new DataView(key.buffer).setBigUint64(0, BigInt(++number))
    yield encoder.block([{ key, value }])
  }
  yield encoder.block([{ key: concatBytes([SETTINGS, encodeSpaceSettings([settingsOfInfo(space)])]), value: EMPTY }])
  if (users.length > 0) yield encoder.block([{ key: USERS, value: SPACE_USERS_RESPONSE.encode({ users }) }])
  yield encoder.end()
}

/** Without a quorum nobody can say whether authentication is enabled, and a permission then counts as evidence. */
export async function usersToSave(client: Client, name: string): Promise<readonly SpaceUserView[]> {
  const users = await usersOf(client, name)
  const { enabled } = await client.users.status({ timeoutMs: AUTH_STATUS_MS }).catch((error: unknown) => {
    if (!(error instanceof SkeinError)) throw error
    return { enabled: users.length > 0 }
  })
  return enabled ? [PROTECTED_SPACE, ...users] : users
}

export const usersInAvailable = ({ key, value }: BackupPair): Uint8Array | undefined =>
  equalBytes(key, USERS) ? value : undefined

/** Whether a record of saved users says that the users of `default` protected its space. */
export function wasProtected(record: Uint8Array): boolean {
  const decoded = SPACE_USERS_RESPONSE.decode(record)
  if (!decoded.ok) throw new SkeinError(decoded.error)
  return decoded.value.users.some(({ name, right }) => name === PROTECTED_SPACE.name && right === PROTECTED_SPACE.right)
}

async function usersOf(client: Client, name: string): Promise<readonly SpaceUserView[]> {
  // The server has made a linearizable read to authorize this call, so a second one would add nothing.
  const users = await client.spaces.users(name, { serializable: true })
  return users.map((user) => ({ name: user.name, right: permissionToNumber(user.right) }))
}

/** Whether a pair of the backup is one of the records of `AvailableSpace.backup`. */
export const isValuesRecord = ({ key }: BackupPair): boolean => !equalBytes(key, USERS) && !startsWith(key, SETTINGS)

/** Restores the permissions among these pairs of the backup, if any. Returns saved users that this cluster lacks. */
export async function restoreSavedPermissions(
  client: Client,
  name: string,
  pairs: readonly BackupPair[],
): Promise<readonly string[]> {
  const saved = pairs.find(({ key }) => equalBytes(key, USERS))
  return saved === undefined ? [] : restorePermissions(client, name, saved.value)
}

/**
 * Restores a space's saved permissions, but keeps those that users already have. Returns saved users that no longer
 * exist.
 */
export async function restorePermissions(client: Client, name: string, record: Uint8Array): Promise<readonly string[]> {
  const decoded = SPACE_USERS_RESPONSE.decode(record)
  if (!decoded.ok) throw new SkeinError(decoded.error)
  const missingUsers: string[] = []
  if (decoded.value.users.every(({ right }) => right === PROTECTED_SPACE.right)) return missingUsers
  const userNames = new Set((await usersOf(client, name)).map((user) => user.name))
  for (const { name: user, right: number } of decoded.value.users) {
    const permission = permissionFromNumber(number)
    if (permission === undefined || permission === 'unknown' || userNames.has(user)) continue
    await client.spaces.allow(name, user, permission).catch(async (error: unknown) => {
      // An unknown user has no error code of its own.
      const isRejected = error instanceof SkeinError && error.code === 'invalid-request'
      if (!isRejected || (await client.users.list()).includes(user)) throw error
      missingUsers.push(user)
    })
  }
  return missingUsers
}
