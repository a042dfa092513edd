/**
 * Per-user permissions on spaces, part of the catalogue; the users are those of `default`. A permission is
 * deleted with its space or its user, because a later user of the same name may be someone else.
 */
import type { GroupId, Result, SpaceId } from '../../../platform/base/index.ts'
import { concatBytes, EMPTY, err, failure, groupId, invariant, ok, text, utf8 } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import { permissionToNumber, permissionFromNumber, type SpacePermission } from '../../../protocol/wire/index.ts'
import { readU64, recordEnd, recordKey, u64 } from '../metadata-records.ts'

/** Maximum permissions across all spaces, because they are held in memory. */
const MAX_PERMISSIONS = 50_000
const NUMBER_BYTES = 8

/** Each user's permission, by user name. */
export type UserPermissions = ReadonlyMap<string, SpacePermission>

export interface SpacePermissions {
  of(number: GroupId): UserPermissions
  /**
   * Sets a user's permission on a space, or revokes it if `right` is undefined. Call all mutators inside `applyBatch`.
   */
  set(number: GroupId, user: string, permission: SpacePermission | undefined, writer: EngineWriter): Result<void>
  forgetSpace(number: GroupId, writer: EngineWriter): void
  forgetUser(user: string, writer: EngineWriter): void
}

export function openSpacePermissions(engine: EngineReader, home: SpaceId): SpacePermissions {
  const permissions = load(engine, home)
  const count = (): number => Array.from(permissions.values()).reduce((sum, users) => sum + users.size, 0)
  const revoke = (number: GroupId, user: string, writer: EngineWriter): void => {
    const users = permissions.get(number)
    if (users?.delete(user) !== true) return
    writer.remove(keyOf(home, number, user))
    if (users.size === 0) permissions.delete(number)
  }
  return {
    of: (number) => permissions.get(number) ?? new Map<string, SpacePermission>(),
    set(number, user, permission, writer) {
      if (permission === undefined) return ok(revoke(number, user, writer))
      const users = permissions.get(number) ?? new Map<string, SpacePermission>()
      if (!users.has(user) && count() >= MAX_PERMISSIONS)
        return err(failure('invalid-request', `the spaces of a cluster have at most ${MAX_PERMISSIONS} users`))
      permissions.set(number, users.set(user, permission))
      writer.put(keyOf(home, number, user), Uint8Array.of(permissionToNumber(permission)))
      return ok()
    },
    forgetSpace(number, writer) {
      for (const user of Array.from(permissions.get(number)?.keys() ?? [])) revoke(number, user, writer)
    },
    forgetUser(user, writer) {
      for (const number of Array.from(permissions.keys())) revoke(number, user, writer)
    },
  }
}

function keyOf(home: SpaceId, number: GroupId, user: string): Uint8Array {
  return recordKey(home, 'spaceRight', concatBytes([u64(BigInt(number)), utf8(user)]))
}

function load(engine: EngineReader, home: SpaceId): Map<GroupId, Map<string, SpacePermission>> {
  const permissions = new Map<GroupId, Map<string, SpacePermission>>()
  const prefix = recordKey(home, 'spaceRight', EMPTY)
  const cursor = engine.scan(prefix, recordEnd(home, 'spaceRight'))
  while (cursor.next()) {
    const number = groupId(Number(readU64(cursor.key, prefix.length)))
    const user = text(cursor.key.subarray(prefix.length + NUMBER_BYTES))
    const permission = permissionFromNumber(cursor.value[0] ?? 0)
    invariant(
      permission !== undefined && permission !== 'unknown',
      'space-right-record',
      `the right ${cursor.value[0]}`,
    )
    permissions.set(number, (permissions.get(number) ?? new Map<string, SpacePermission>()).set(user, permission))
  }
  cursor.close()
  return permissions
}
