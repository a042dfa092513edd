/** Opens the backup target that a command line names. */
import { hostname } from 'node:os'
import { withEncryption, type Target } from '../../ops/backup/index.ts'
import { temporaryAt } from '../../ops/node/index.ts'
import { prepareTarget, type TargetSettings } from '../../ops/node/targets/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { cipherOf } from './encryption-key.ts'
import { settingsOf } from './s3-settings.ts'

/** Parallel requests fail together, and need only one notice. */
const RETRY_NOTICE_MS = 60_000

type OpenTarget = (world: World) => Promise<Target>

/**
 * Returns a function that opens the directory or s3:// URL `place`. Rejects if S3's endpoint or credentials are missing,
 * or the key file is unusable.
 */
export async function targetAt(location: string, parsed: Parsed, output: Output): Promise<OpenTarget> {
  let lastNoticeMs = Number.NEGATIVE_INFINITY
  const onRetry = ({ message }: Error): void => {
    if (performance.now() - lastNoticeMs < RETRY_NOTICE_MS) return
    lastNoticeMs = performance.now()
    output.progress(`${message}. Retrying for up to two minutes.`)
  }
  const openStorage = storageAt(location, parsed, output, { onRetry })
  const cipher = await cipherOf(parsed)
  return async (world) => withEncryption(location, openStorage(world), cipher)
}

/** How this command appears in the target's lock, and what it prints while it waits for that. */
export const lockHolder = (output: Output): { readonly owner: string; readonly onWait: () => void } => ({
  owner: `${hostname()} (process ${process.pid})`,
  onWait: () => output.progress('another command may be writing there: waiting up to three minutes'),
})

/** Like `targetAt`, without the encryption of backups. */
export function storageAt(
  location: string,
  parsed: Parsed,
  output: Output,
  options: TargetSettings = {},
): (world: World) => Target {
  const onEmulation = (host: string): void =>
    output.progress(
      `${host} does not support If-None-Match, so the command waits a few seconds to detect a concurrent writer.`,
    )
  let hasWarned = false
  const onDeleteMarker = (bucket: string, name: string): void => {
    if (hasWarned || !name.startsWith('moments/')) return
    hasWarned = true
    output.progress(
      `warning: the bucket ${bucket} keeps versions, so pruning frees space only when a lifecycle rule expires the noncurrent ones`,
    )
  }
  return prepareTarget(location, {
    ...settingsOf(parsed),
    ...options,
    temporaryAt,
    onEmulation,
    onDeleteMarker,
  })
}
