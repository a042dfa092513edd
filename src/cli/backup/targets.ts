/** Opens a backup target: a directory or an S3 bucket. */
import { existsSync, statSync } from 'node:fs'
import { hostname } from 'node:os'
import { SkeinError } from '../../platform/base/index.ts'
import { openBucket, withDeadlines, withEncryption, type S3Bucket, type Target } from '../../ops/backup/index.ts'
import type { World } from '../../platform/world/index.ts'
import { variable } from '../../platform/world/node/index.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { openDirectory, s3Sender, type StorageOptions } from '../../ops/node/backup/index.ts'
import { cipherOf } from './encryption-key.ts'
import { isBucket, settingsOf, type S3Settings } from './s3-settings.ts'

type OpenTarget = (world: World) => Promise<Target>

/**
 * Returns a function that opens the directory or s3:// URL `place`. Rejects if S3's endpoint or credentials are missing,
 * or the key file is unusable.
 */
export async function targetAt(location: string, parsed: Parsed, output: Output): Promise<OpenTarget> {
  const openStorage = storageAt(location, parsed, output)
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
  options: StorageOptions = {},
): (world: World) => Target {
  if (!isBucket(location)) return (world) => withDeadlines(world, openDirectory(location, undefined, options))
  const settings = settingsOf(location, parsed)
  const { url, bucket, prefix, signer } = settings
  const reload = reloader(location, parsed, settings)
  const onWeak = (): void =>
    output.progress(
      `${url.host} does not support If-None-Match, so the command waits a few seconds to detect a concurrent writer.`,
    )
  let hasWarned = false
  const onDeleteMarker = (name: string): void => {
    if (hasWarned || !name.startsWith('moments/')) return
    hasWarned = true
    output.progress(
      `warning: the bucket ${bucket} keeps versions, so pruning frees space only when a lifecycle rule expires the noncurrent ones`,
    )
  }
  return (world) =>
    withDeadlines(
      world,
      openBucket({
        world,
        bucket,
        prefix,
        signer,
        reloadSigner: () => reload().signer,
        host: url.host,
        send: renewingSender(settings, reload, options.maxFileBytes),
        onWeak,
        onDeleteMarker,
      }),
    )
}

/**
 * Returns a function that reads the credentials file and the CA bundle again: a command may outlive a key. It keeps the
 * last good settings while a file is missing or half written.
 */
function reloader(location: string, parsed: Parsed, initial: S3Settings): () => S3Settings {
  const paths = [parsed.text('access-key-file') ?? variable('AWS_SHARED_CREDENTIALS_FILE'), variable('AWS_CA_BUNDLE')]
  // A pipe can be read once, and opening a FIFO again would block.
  const hasPipe = paths.some((path) => path !== undefined && existsSync(path) && !statSync(path).isFile())
  let latest = initial
  return () => {
    try {
      if (!hasPipe) latest = settingsOf(location, parsed)
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
    }
    return latest
  }
}

/** Trusts a renewed CA bundle once a connection has failed. */
function renewingSender(initial: S3Settings, reload: () => S3Settings, maxBodyBytes?: number): S3Bucket['send'] {
  let { ca } = initial
  let send = s3Sender(initial.url, ca, maxBodyBytes)
  return async (request, signal) => {
    try {
      return await send(request, signal)
    } catch (error) {
      const renewed = ca === undefined ? ca : reload().ca
      if (renewed !== ca) send = s3Sender(initial.url, renewed, maxBodyBytes)
      ca = renewed
      throw error
    }
  }
}
