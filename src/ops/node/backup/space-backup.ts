/** Reads the backup of one space, and collects what a restore needs before its first write. */
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import type { Result } from '../../../platform/base/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import type { SpaceInfo } from '../../../client/index.ts'
import { liveRecordOf } from '../../../storage/mvcc/index.ts'
import type { UserOrRole } from '../../../replication/replica/index.ts'
import {
  catalogueRecordIn,
  settingsIn,
  settingsOf,
  spaceNameOf,
  userOrRoleOf,
} from '../../../replication/replica/index.ts'
import type { BackupSummary } from '../../../cluster/member/index.ts'
import { readBackup } from '../../../cluster/member/index.ts'
import type { BackupHeader, BackupPair, SpaceSettings } from '../../../protocol/wire/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { SUFFIX, withDisk } from '../backup-files/index.ts'
import {
  isAvailableBackup,
  isShardedBackup,
  settingsInAvailable,
  settingsInSharded,
} from '../../backup/formats/index.ts'

/** The settings of spaces, by name. */
export type Catalogue = ReadonlyMap<string, readonly SpaceSettings[]>

export type SpaceBackup = {
  readonly path: string
  readonly summary: BackupSummary
  readonly kind: SpaceInfo['kind']
  /** Only counted for strong spaces, as are `users`. */
  readonly keys: number
  readonly users: readonly UserOrRole[]
  /** Undefined in backups of `default`, and of versions before 0.5.0. */
  readonly settings: readonly SpaceSettings[] | undefined
  /** Empty except in a backup of `default`. */
  readonly catalogue: Catalogue
}

const SETTINGS_IN = { strong: settingsIn, available: settingsInAvailable, wide: settingsInSharded } as const

const kindOf = (header: BackupHeader): SpaceInfo['kind'] =>
  isShardedBackup(header) ? 'wide' : isAvailableBackup(header) ? 'available' : 'strong'

/** Reads the whole file, which verifies it. */
export async function describeBackup(world: World, path: string): Promise<SpaceBackup> {
  const users: UserOrRole[] = []
  const catalogue = new Map<string, SpaceSettings[]>()
  let settings: SpaceBackup['settings']
  let keys = 0
  const summary = await readPairs(world, path, (pairs, header) => {
    const kind = kindOf(header)
    for (const pair of pairs) {
      settings = unwrap(SETTINGS_IN[kind](pair)) ?? settings
      if (kind !== 'strong') continue
      if (liveRecordOf(pair.key, pair.value)?.type === 'pair') keys++
      const user = userOrRoleOf(pair.key, pair.value)
      if (user !== undefined) users.push(user)
      const space = unwrap(catalogueRecordIn(pair))
      if (space !== undefined)
        catalogue.set(spaceNameOf(space), [...(catalogue.get(spaceNameOf(space)) ?? []), settingsOf(space)])
    }
  })
  return { path, summary, kind: kindOf(summary), keys, users, settings, catalogue }
}

/** Empty unless `path` is a directory with a backup of `default`. */
export async function catalogueIn(path: string): Promise<Catalogue> {
  const file = resolve(path, `default${SUFFIX}`)
  return existsSync(file) ? withDisk(async (world) => (await describeBackup(world, file)).catalogue) : new Map()
}

function unwrap<T>(result: Result<T> | undefined): T | undefined {
  if (result?.ok === false) throw new SkeinError(result.error)
  return result?.value
}

/** Streams pages of records to `take`. If `take` throws, the file is drained and the error rethrown. */
export async function readPairs(
  world: World,
  path: string,
  take: (pairs: readonly BackupPair[], header: BackupHeader) => Promise<void> | void,
): Promise<BackupSummary> {
  let problem: unknown
  let header: BackupHeader | undefined
  const read = await new Promise<Result<BackupSummary>>((done) =>
    readBackup(
      world,
      path,
      {
        onHeader: (found) => void (header = found),
        onPairs(pairs, room) {
          const known = header
          if (problem !== undefined || known === undefined) return room()
          Promise.resolve()
            .then(async () => take(pairs, known))
            .catch((error: unknown) => (problem = error))
            .finally(room)
        },
      },
      done,
    ),
  )
  if (!read.ok) throw new SkeinError(read.error)
  if (problem !== undefined) throw problem
  return read.value
}
