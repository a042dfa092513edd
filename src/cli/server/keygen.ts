/** `skein keygen FILE` creates a cluster key, with which members authenticate each other, or a key for backups. */
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { ignoreSecretInWorkTree } from '../../ops/node/index.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { commandName } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'

const KEY_BYTES = 32

export function keygen(parsed: Parsed, output: Output): number {
  const [path, ...rest] = parsed.positionals
  if (path === undefined || rest.length > 0) usage(`usage: ${commandName()} keygen FILE`)
  try {
    // Never overwrite a key: members with different keys reject each other.
    writeFileSync(path, `${randomBytes(KEY_BYTES).toString('hex')}\n`, { mode: 0o600, flag: 'wx' })
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code === 'EEXIST')
      refuse('already-exists', `${path} exists already, and a key is never overwritten`, 'Choose another file.')
    if (code === 'ENOENT') refuse('not-found', `the directory of ${path} does not exist`)
    refuse('permission-denied', `${path} cannot be written: ${message}`)
  }
  ignoreSecretInWorkTree(path)
  if (output.json) output.object({ event: 'key-made', path })
  else
    output.print(
      `${path} has a new key. Keep it secret. Copy a cluster key to every server, and keep a backup key apart from the backups.`,
    )
  return EXIT.ok
}
