/** Opens a backup target: a directory or an S3 bucket. */
import { existsSync, statSync } from 'node:fs'
import { failure, SkeinError } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { variable } from '../../../platform/world/node/index.ts'
import { openBucket, withDeadlines, type S3Bucket, type Target } from '../../backup/index.ts'
import { openDirectory } from './directory-target.ts'
import { s3Sender } from './s3-sender.ts'
import { s3SettingsOf, type S3Settings } from './s3-settings.ts'
import type { TargetSettings } from './settings.ts'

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
  if (!location.startsWith('s3://'))
    return (world) => withDeadlines(world, openDirectory(location, undefined, settings))
  const initial = s3SettingsOf(location, settings)
  const { url, bucket, prefix, signer } = initial
  const reload = reloader(location, settings, initial)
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
        send: renewingSender(initial, reload, settings.maxFileBytes),
        onWeak: () => settings.onEmulation?.(url.host),
        onDeleteMarker: (name) => settings.onDeleteMarker?.(bucket, name),
      }),
    )
}

/**
 * Returns a function that reads the credentials file and the CA bundle again: a command may outlive a key. It keeps the
 * last good settings while a file is missing or half written.
 */
function reloader(location: string, settings: TargetSettings, initial: S3Settings): () => S3Settings {
  const { credentialsFile, variables } = settings
  const paths = [
    credentialsFile ?? variable('AWS_SHARED_CREDENTIALS_FILE', variables),
    variable('AWS_CA_BUNDLE', variables),
  ]
  // A pipe can be read once, and opening a FIFO again would block.
  const hasPipe = paths.some((path) => path !== undefined && existsSync(path) && !statSync(path).isFile())
  let latest = initial
  return () => {
    try {
      if (!hasPipe) latest = s3SettingsOf(location, settings)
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
