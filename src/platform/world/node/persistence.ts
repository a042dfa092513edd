/** Keeps a deployment from opening a store that its next deploy or restart would erase. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { refuse } from '../../base/index.ts'
import { variable } from './environment.ts'
import { placeOf } from './file-systems.ts'

/** Set at run time by Fly.io, Heroku and Dokku, Cloud Run, App Engine, Railway, Render, Koyeb, ECS, Lambda, Azure Container Apps and Kubernetes. */
const PLATFORM_VARIABLES: readonly string[] = [
  'FLY_MACHINE_ID',
  'DYNO',
  'K_SERVICE',
  'CLOUD_RUN_JOB',
  'GAE_SERVICE',
  'RAILWAY_SERVICE_ID',
  'RENDER_SERVICE_ID',
  'KOYEB_SERVICE_ID',
  'ECS_CONTAINER_METADATA_URI_V4',
  'LAMBDA_TASK_ROOT',
  'CONTAINER_APP_NAME',
  'KUBERNETES_SERVICE_HOST',
]

/** CI jobs run on the same platforms, and their stores are meant to go. */
export function isDeployed(): boolean {
  const mode = variable('NODE_ENV')
  if (mode === 'production') return true
  const isCi = !/^(false|0)$/i.test(variable('CI') ?? 'false')
  if (mode === 'development' || mode === 'test' || isCi) return false
  return PLATFORM_VARIABLES.some((name) => variable(name) !== undefined)
}

/** Whether the next deploy or restart erases the directory. */
export const isEphemeral = async (directory: string): Promise<boolean> =>
  isDeployed() && (await placeOf(directory)).ephemeral !== undefined

/** Throws `invalid-request` if the store is ephemeral. `names` has the caller's options, for the hint. */
export async function checkPersistence(
  dataDirectory: string,
  backupTarget: string | undefined,
  names: { readonly directory: string; readonly backup: string; readonly allow: string },
): Promise<void> {
  if (!isDeployed()) return
  const { ephemeral } = await placeOf(dataDirectory)
  if (ephemeral === undefined || (backupTarget !== undefined && (await isPersistent(backupTarget)))) return
  const lost = backupTarget === undefined ? 'the store' : `the store, and its archive ${backupTarget}`
  const message = `the data directory ${dataDirectory} is ${ephemeral}, so a deploy or a restart erases ${lost}`
  const hint = `Put ${names.directory} on a volume, or give ${names.backup} a bucket. If the data may be lost, pass ${names.allow}.`
  if (!existsSync(join(dataDirectory, 'identity.json'))) refuse('invalid-request', message, hint)
  // Nothing tells a store that must be saved from one that came with the image, and is reset at each start.
  refuse(
    'invalid-request',
    `${message}. If it has data that you need, start it once with ${names.allow}, back it up, and restore it on a volume. If it came with the image, leave it out of that`,
    hint,
  )
}

/** A malformed URL passes, and is refused when the target is opened. */
const isPersistent = async (target: string): Promise<boolean> =>
  /^\w{2,}:\//.test(target) || (await placeOf(target)).ephemeral === undefined
