/**
 * Loads an optional driver, and checks its version. A range in `peerDependencies` would do that at install time, but npm
 * then refuses to install Skein beside another version, also for users who never run an import or export.
 */
import { createRequire } from 'node:module'
import { messageOf } from '../../platform/base/index.ts'
import { refuse } from '../exit.ts'

export type Driver<T> = {
  readonly name: string
  readonly oldest: readonly [major: number, minor: number]
  /** Resolves with the default export, which every version has. Named exports of CommonJS packages vary. */
  readonly load: () => Promise<T>
  /** Whether that export has what Skein uses. */
  readonly isUsable: (exported: T) => boolean
}

/** Rejects with `not-found` if the driver is not installed, and with `invalid-request` if it is too old or broken. */
export async function loadDriver<T>(
  { name, oldest, load, isUsable }: Driver<T>,
  version: string | undefined = installedVersion(name),
): Promise<T> {
  const [major = Number.NaN, minor = Number.NaN] = (version ?? '').split('.').map((part) => Number.parseInt(part, 10))
  const unusable = (reason: string): never =>
    refuse(
      'invalid-request',
      `this command needs the package ${name} ${oldest.join('.')} or later, and ${reason}`,
      `Upgrade it, or run the command from another directory after: npm install skein ${name}`,
    )
  if (major < oldest[0] || (major === oldest[0] && minor < oldest[1])) unusable(`${version} is installed`)
  let exported: T
  try {
    exported = await load()
  } catch (error) {
    const isMissing = version === undefined && (error as NodeJS.ErrnoException).code === 'ERR_MODULE_NOT_FOUND'
    if (!isMissing) return unusable(`the installed one cannot be loaded: ${messageOf(error)}`)
    const message = `this command needs the package ${name}, which is not installed`
    return refuse('not-found', message, `Install it beside skein: npm install ${name}`)
  }
  return isUsable(exported) ? exported : unusable(`${version ?? 'the installed one'} lacks what Skein uses`)
}

/** Undefined if the package is missing, or does not export its manifest. */
function installedVersion(name: string): string | undefined {
  try {
    return (createRequire(import.meta.url)(`${name}/package.json`) as { readonly version?: string }).version
  } catch {
    return undefined
  }
}
