/** Authenticates local control commands as root with the directory's cluster key, so they need no user. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fromHex } from '../../platform/base/index.ts'
import { fileText } from '../../platform/world/node/index.ts'
import type { Connect } from '../client-session.ts'

/** Returns a `Connect` that logs in as root. If the directory has no key, it connects without a user. */
export async function asOwner(connect: Connect, directory: string): Promise<Connect> {
  const key = fromHex(keyIn(directory))
  if (key === undefined || key.length === 0) return connect
  const { rootToken } = await import('../../cluster/member/index.ts')
  const token = rootToken({ clock: { wallMs: () => Date.now() } }, key)
  return (options) => connect({ ...options, metadata: { ...options.metadata, token } })
}

function keyIn(directory: string): string {
  try {
    return fileText(readFileSync(join(directory, 'cluster-key'))).trim()
  } catch {
    return ''
  }
}
