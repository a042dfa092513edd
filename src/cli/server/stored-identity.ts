/** Reads which server a data directory belongs to, before that server starts. */
import { SkeinError, type Result } from '../../platform/base/index.ts'
import { readIdentity, type Identity } from '../../cluster/member/index.ts'
import { withWorld } from '../client-session.ts'

/**
 * Reads the server identity stored in a data directory. Undefined if no server has used it and nothing was restored
 * into it.
 */
export function storedIdentity(directory: string): Promise<Identity | undefined> {
  return withWorld(async (_connect, world) => {
    const read = await new Promise<Result<Identity | undefined>>((done) => readIdentity(world, directory, done))
    if (!read.ok) throw new SkeinError(read.error)
    return read.value
  })
}
