/** The key file that `skein site invite` writes, and its copy in each agent's directory. Both are JSON. */
import { randomBytes } from 'node:crypto'
import { closeSync, existsSync, fsyncSync, openSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { jsonOfFile, refuse } from '../../../platform/base/index.ts'
import type { Dot } from '../../../protocol/wire/index.ts'
import { commandLine, syncDirectory, unwritable } from '../index.ts'

export const LINK_FILE = 'link.json'
const FORMAT = 1
const MAX_FILE_BYTES = 4_096

export type LinkKey = {
  readonly format: number
  /** The space's name at the inviting site, or in an agent's directory at its own site. */
  readonly space: string
  /** The inviting site, then the invited one. */
  readonly sites: readonly [string, string]
  /** The actor id of the space's marker, and the 32-byte secret, both in hex. */
  readonly marker: string
  readonly secret: string
}

/** One end of a link. */
export type Link = LinkKey & { readonly self: string }

/** Names become directories, also on file systems that ignore case. */
export const isSiteName = (name: unknown): name is string =>
  typeof name === 'string' && /^[a-z0-9][a-z0-9_-]{0,31}$/.test(name)

export const peerOf = ({ sites, self }: Link): string => (sites[0] === self ? sites[1] : sites[0])

export const markerOf = ({ marker }: LinkKey): Dot => ({ run: BigInt(`0x${marker}`), number: 1 })

export function newLinkKey(space: string, sites: LinkKey['sites'], { run }: Dot): LinkKey {
  const marker = run.toString(16).padStart(16, '0')
  return { format: FORMAT, space, sites, marker, secret: randomBytes(32).toString('hex') }
}

export function readLinkKey(path: string): LinkKey {
  const { format, space, sites, marker, secret } = readFields(path)
  return { format, space, sites, marker, secret }
}

export function readLink(directory: string): Link {
  const path = join(directory, LINK_FILE)
  if (!existsSync(path))
    refuse(
      'not-found',
      `${directory} has no link to a site`,
      `Check --dir. To create a link: ${commandLine('help site')}`,
    )
  const link = readFields(path)
  return link.sites.includes(link.self) ? link : rejectKey(path)
}

function rejectKey(path: string, reason = ''): never {
  return refuse(
    'invalid-request',
    `${path} is not the key file of a link${reason}`,
    'Use the file that skein site invite wrote.',
  )
}

function readFields(path: string): Link {
  const stats = statSync(path)
  if (!stats.isFile() || stats.size > MAX_FILE_BYTES) rejectKey(path)
  const json = jsonOfFile(readFileSync(path), path) ?? rejectKey(path, ': it is not JSON, or not complete')
  const fields: Readonly<Record<string, unknown>> = { ...json }
  const { format, space, sites, marker, secret } = fields
  if (typeof format === 'number' && format > FORMAT)
    refuse('data-newer', `${path} was written by a newer version of Skein`, 'Upgrade Skein at this site.')
  const isHex = (text: unknown, digits: number): boolean =>
    typeof text === 'string' && text.length === digits && /^[0-9a-f]*$/.test(text)
  const areSites = Array.isArray(sites) && sites.length === 2 && sites.every(isSiteName) && sites[0] !== sites[1]
  const isValid = format === FORMAT && typeof space === 'string' && areSites && isHex(marker, 16) && isHex(secret, 64)
  return isValid ? (fields as Link) : rejectKey(path)
}

/** Creates a file that only its owner can read, durably. Rejects if the name exists, even as a dangling link. */
export async function writeSecret(path: string, content: LinkKey | Link): Promise<void> {
  let file: number | undefined
  try {
    file = openSync(path, 'wx', 0o600)
    writeFileSync(file, `${JSON.stringify(content, undefined, 2)}\n`)
    fsyncSync(file)
  } catch (error) {
    if (file !== undefined) rmSync(path)
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') refuse('already-exists', `${path} exists already`)
    unwritable(path, error)
  } finally {
    if (file !== undefined) closeSync(file)
  }
  await syncDirectory(dirname(path)).catch((error: unknown) => unwritable(path, error))
}
