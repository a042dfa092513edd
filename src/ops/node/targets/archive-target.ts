/** Opens the target that the option `backup` names. */
import { isAbsolute, relative, resolve, sep } from 'node:path'
import type { BackupOptions } from '../../../cluster/member/index.ts'
import { asBytes, EMPTY, isBucketLocation, refuse, utf8 } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { isEphemeral } from '../../../platform/world/node/index.ts'
import type { ArchiveTarget } from '../../archive/index.ts'
import { createCipher } from './cipher.ts'
import { parseKeyFile } from './key-file.ts'
import { openTarget } from './open-target.ts'
import { platformDeployment } from './platform-deployment.ts'
import type { TargetSettings } from './settings.ts'

/** Fencing cannot wait for an emulated create-if-absent. The archive retries by itself. */
export const ARCHIVE_TARGET_SETTINGS: TargetSettings = { createIfAbsent: 'native', retryForMs: 0 }

/** Makes no request. `settings` has what only a command sets. Throws `invalid-request`. */
export async function openArchiveTarget(
  world: World,
  backup: BackupOptions,
  dataDirectory: string,
  settings: TargetSettings = {},
): Promise<ArchiveTarget> {
  const { to, key, singleWriter = false, endpoint, region, addressing, credentials } = backup
  const location = isBucketLocation(to) ? to.replace(/\/+$/, '') : directoryOutside(to, dataDirectory)
  const keyBytes = typeof key === 'string' ? utf8(key) : key && (asBytes(key) ?? EMPTY)
  const cipher = keyBytes && createCipher(parseKeyFile('backup.key', keyBytes))
  const all = {
    endpoint,
    region,
    addressing,
    credentials,
    ...settings,
    ...ARCHIVE_TARGET_SETTINGS,
    hasOwnThreads: true,
  }
  return {
    location,
    target: openTarget(world, location, all),
    cipher,
    isSingleWriter: singleWriter,
    isOnlyDisk: await isEphemeral(dataDirectory),
    platformDeployment: platformDeployment(settings.variables ?? process.env),
  }
}

function directoryOutside(to: string, dataDirectory: string): string {
  const path = relative(resolve(dataDirectory), resolve(to))
  if (path.split(sep)[0] !== '..' && !isAbsolute(path))
    refuse(
      'invalid-request',
      `the backup target ${to} is in the data directory, and would be lost with it`,
      'Name a bucket, or a directory on another disk.',
    )
  return resolve(to)
}
