/** Opens a backup target: a directory or an S3 bucket. */
import { existsSync, statSync } from 'node:fs'
import { failure, isBucketLocation, SkeinError } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { variable } from '../../../platform/world/node/index.ts'
import {
  cachedCredentials,
  openBucket,
  withDeadlines,
  type Backend,
  type S3Bucket,
  type SignerSource,
  type Target,
} from '../../backup/index.ts'
import { accessKeyOf } from './aws-credentials.ts'
import { openDirectory, type DirectoryFiles } from './directory-target.ts'
import { onOwnThreads } from './directory-threads.ts'
import { s3Sender } from './s3-sender.ts'
import { s3SettingsOf, type S3Settings } from './s3-settings.ts'
import { OPTION_NAMES, type TargetSettings } from './settings.ts'

/**
 * Opens a directory or `s3://BUCKET/PREFIX`, without any request. Throws `invalid-request` if a setting is missing or
 * unusable.
 */
export function openTarget(world: World, location: string, settings: TargetSettings = {}): Target {
  try {
    return prepareTarget(location, settings)(world)
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    const invalid = failure('invalid-request', error.message)
    // The hint of `usage` is about a command line.
    throw new SkeinError(error.code === 'usage' ? invalid : { ...invalid, hint: error.hint })
  }
}

/** Like `openTarget`, for commands: checks the settings before there is a World, and throws `usage` for wrong flags. */
export function prepareTarget(location: string, settings: TargetSettings): (world: World) => Target {
  const { signal, variables = process.env } = settings
  if (!isBucketLocation(location)) {
    const open = (files?: DirectoryFiles): Backend => openDirectory(location, files, settings)
    return (world) => withDeadlines(world, settings.hasOwnThreads === true ? onOwnThreads(open) : open(), signal)
  }
  const s3 = reloading(variable('AWS_CA_BUNDLE', variables), () => s3SettingsOf(location, settings))
  const { url, bucket, prefix, region } = s3.latest()
  const signerIn = signerSourceOf(settings, region)
  const { addressing, createIfAbsent, retryForMs, onRetry } = settings
  return (world) => {
    const backend = openBucket({
      world,
      bucket,
      prefix,
      host: url.host,
      addressing,
      signer: signerIn(world),
      send: renewingSender(s3, settings.maxFileBytes),
      createIfAbsent,
      retryForMs,
      onRetry,
      onWeak: () => settings.onEmulation?.(url.host),
      onDeleteMarker: (name) => settings.onDeleteMarker?.(bucket, name),
    })
    return withDeadlines(world, backend, signal)
  }
}

function signerSourceOf(settings: TargetSettings, region: string): (world: World) => SignerSource {
  const { credentials, credentialsFile, variables = process.env, names = OPTION_NAMES } = settings
  if (credentials !== undefined) return (world) => cachedCredentials(world, credentials, region)
  const path = credentialsFile ?? variable('AWS_SHARED_CREDENTIALS_FILE', variables)
  const key = reloading(path, () => ({ ...accessKeyOf(credentialsFile, variables, names.credentialsAdvice), region }))
  return () => ({ current: async () => key.latest(), replace: async () => key.reload() })
}

type Reloading<T> = { readonly latest: () => T; readonly reload: () => T }

/**
 * Loads a value from the file at `path` now, and again on request: a process may outlive a key or a CA. It keeps the
 * last good value while the file is missing or half written.
 */
function reloading<T>(path: string | undefined, load: () => T): Reloading<T> {
  let latest = load()
  // A pipe can be read once, and opening a FIFO again would block.
  const isPipe = path !== undefined && existsSync(path) && !statSync(path).isFile()
  return {
    latest: () => latest,
    reload() {
      try {
        if (!isPipe) latest = load()
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
      }
      return latest
    },
  }
}

/** Trusts a renewed CA bundle once a connection has failed. */
function renewingSender(settings: Reloading<S3Settings>, maxBodyBytes?: number): S3Bucket['send'] {
  const initial = settings.latest()
  let { ca } = initial
  let send = s3Sender(initial.url, ca, maxBodyBytes)
  return async (request, signal, attempt) => {
    try {
      return await send(request, signal, attempt)
    } catch (error) {
      const renewed = ca === undefined ? ca : settings.reload().ca
      if (renewed !== ca) send = s3Sender(initial.url, renewed, maxBodyBytes)
      ca = renewed
      throw error
    }
  }
}
