/**
 * Backups of available spaces. They have the same file format as those of strong spaces. The records are those of
 * `AvailableSpace.backup`, and the key of each is its number. If users besides root may use the space, a last record names them.
 */
import type { Result } from '../../platform/base/index.ts'
import { concatBytes, EMPTY, equalBytes, LEVELS, SkeinError, startsWith, utf8 } from '../../platform/base/index.ts'
import type { Client, SpaceInfo } from '../../client/index.ts'
import type { BackupPair, SpaceSettings, SpaceUserView } from '../../protocol/wire/index.ts'
import {
  createBackupEncoder,
  decodeSpaceSettings,
  decodeSpaceUsersResponse,
  encodeSpaceSettings,
  encodeSpaceUsersResponse,
  permissionToNumber,
  permissionFromNumber,
} from '../../protocol/wire/index.ts'
import { nodeChecksums } from '../../platform/world/node/index.ts'
import type { MissingValues } from './missing-values.ts'

/** This number in the header marks a backup of an available space, because no strong space can have it. */
const SPACE = 0xffff

/** The key of the record that names the users. */
const USERS = utf8('users')
/** The settings follow this prefix in the key of a record without a value, which versions before 0.5.0 load as no change. */
const SETTINGS = utf8('settings')

export function settingsInValues({ key }: BackupPair): Result<readonly SpaceSettings[]> | undefined {
  return startsWith(key, SETTINGS) ? decodeSpaceSettings(key.subarray(SETTINGS.length)) : undefined
}

export function settingsOfInfo({ part, wanted, leadZone = '' }: SpaceInfo): SpaceSettings {
  return { start: part?.from ?? EMPTY, copies: wanted, leadZone }
}

export const isOfValues = ({ space, group }: { readonly space: number; readonly group: number }): boolean =>
  space === SPACE && group === 0

export async function* saveValues(client: Client, space: SpaceInfo): AsyncGenerator<Uint8Array> {
  const { name, clusterId } = space
  const encoder = createBackupEncoder(nodeChecksums)
  const users = await usersOf(client, name)
  // A version that does not know such users would restore the space without them. The higher level makes it refuse the file.
  const level = users.length === 0 ? LEVELS.available : LEVELS.rights
  const position = { index: 0, term: 0, revision: 0, compactedRevision: -1 }
  yield encoder.header({ clusterId, memberId: 0n, group: 0, space: SPACE, ...position, level })
  let number = 0
  for await (const value of client.space(name, { kind: 'available' }).backup.save()) {
    const key = new Uint8Array(8)
    new DataView(key.buffer).setBigUint64(0, BigInt(++number))
    yield encoder.block([{ key, value }])
  }
  yield encoder.block([{ key: concatBytes([SETTINGS, encodeSpaceSettings([settingsOfInfo(space)])]), value: EMPTY }])
  if (users.length > 0) yield encoder.block([{ key: USERS, value: encodeSpaceUsersResponse({ users }) }])
  yield encoder.end()
}

export async function usersOf(client: Client, name: string): Promise<readonly SpaceUserView[]> {
  try {
    const users = await client.spaces.users(name, { serializable: true })
    return users.map((user) => ({ name: user.name, right: permissionToNumber(user.right) }))
  } catch (error) {
    // A server of an older version does not know such users.
    if (error instanceof SkeinError && error.code === 'unimplemented') return []
    throw error
  }
}

/** Returns the users in the backup that do not exist in this cluster. With `missing` only values that the space lacks are written. */
export async function loadValues(
  client: Client,
  name: string,
  pairs: readonly BackupPair[],
  missing?: MissingValues,
): Promise<readonly string[]> {
  const space = client.space(name, { kind: 'available' })
  const strangers: string[] = []
  for (const { key, value } of pairs) {
    if (equalBytes(key, USERS)) strangers.push(...(await letIn(client, name, value)))
    else if (!startsWith(key, SETTINGS)) {
      const record = missing === undefined ? value : await missing(value)
      if (record !== undefined) await space.backup.load(record)
    }
  }
  return strangers
}

/**
 * Lets the users in this record use the space, unless they may already: then people have decided since what they may do. Returns those that do
 * not exist in this cluster.
 */
export async function letIn(client: Client, name: string, record: Uint8Array): Promise<readonly string[]> {
  const decoded = decodeSpaceUsersResponse(record)
  if (!decoded.ok) throw new SkeinError(decoded.error)
  const strangers: string[] = []
  const known = new Set((await usersOf(client, name)).map((user) => user.name))
  for (const { name: user, right: number } of decoded.value.users) {
    const right = permissionFromNumber(number)
    if (right === undefined || right === 'unknown' || known.has(user)) continue
    await client.spaces.allow(name, user, right).catch((error: unknown) => {
      if (!(error instanceof SkeinError) || !error.message.includes('there is no user')) throw error
      strangers.push(user)
    })
  }
  return strangers
}
