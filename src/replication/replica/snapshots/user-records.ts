/** Reads users and roles from a backup's records, to restore them into a space of another cluster. */
import { SkeinError, text, type Result } from '../../../platform/base/index.ts'
import type { AuthRecord, BackupPair, RoleRecord, UserRecord } from '../../../protocol/wire/index.ts'
import { AUTH_RECORD, ROLE_RECORD, USER_RECORD } from '../../../protocol/wire/index.ts'
import { kindOfRecord, readU64, recordKeySuffix } from '../metadata-records.ts'

export type UserOrRole =
  | { readonly type: 'auth'; readonly auth: AuthRecord }
  | { readonly type: 'user'; readonly user: UserRecord }
  | { readonly type: 'role'; readonly role: RoleRecord }

/** Decodes a backup record that maps a user to the number used in bucket permissions and access keys. */
export function numberedUserIn({
  key,
  value,
}: BackupPair): { readonly name: string; readonly number: number } | undefined {
  if (kindOfRecord(key) !== 'userNumber') return undefined
  return { name: text(recordKeySuffix(key)), number: Number(readU64(value, 0)) }
}

/**
 * Decodes a backup's user, role or auth state record; undefined for any other. Throws SkeinError if it is malformed.
 */
export function userOrRoleOf(key: Uint8Array, value: Uint8Array): UserOrRole | undefined {
  const kind = kindOfRecord(key)
  if (kind === 'auth') return { type: 'auth', auth: read(AUTH_RECORD.decode(value)) }
  if (kind === 'authUser') return { type: 'user', user: read(USER_RECORD.decode(value)) }
  if (kind === 'authRole') return { type: 'role', role: read(ROLE_RECORD.decode(value)) }
  return undefined
}

function read<T>(record: Result<T>): T {
  if (!record.ok) throw new SkeinError(record.error)
  return record.value
}
