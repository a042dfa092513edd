/** Checks whether a server can run on this system and this version of Node.js. Clients have fewer requirements. */
import { failure, type Failure } from '../../base/index.ts'

/** Must match `engines` in package.json. */
const OLDEST_NODE = [20, 19] as const

export function majorVersion(version: string = process.versions.node): number {
  return Number.parseInt(version, 10)
}

/** Returns the `unsupported-platform` error, or undefined if a server can run on this OS and Node.js version. */
export function platformProblem(
  system: NodeJS.Platform = process.platform,
  version: string = process.versions.node,
): Failure | undefined {
  if (system === 'win32') {
    const why = 'Node.js cannot sync a directory there, so a power failure could lose new files'
    return {
      ...failure('unsupported-platform', `a server cannot run on Windows: ${why}`),
      hint: 'Run it under WSL2 or in a Linux container. Applications on Windows can connect to it.',
    }
  }
  const [major, minor] = OLDEST_NODE
  const minorVersion = Number(version.split('.')[1])
  if (majorVersion(version) > major || (majorVersion(version) === major && minorVersion >= minor)) return undefined
  return failure('unsupported-platform', `a server needs Node.js ${major}.${minor} or later, and this is ${version}`)
}
