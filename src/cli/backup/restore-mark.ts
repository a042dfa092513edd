/**
 * A space that is being restored by value has a key of its own as long as it is not whole. So a repeated command goes on where another one was
 * interrupted, and never takes half of a space for a space in use.
 */
import { EMPTY, failure, SkeinError, text } from '../../platform/base/index.ts'
import type { Client, SpaceInfo } from '../../client/index.ts'
import { refuse } from '../exit.ts'
import { commandLine } from '../command-name.ts'
import { count } from './backup-file.ts'

/** It looks like a key of a folder, because wide spaces have no others. */
const MARK = 'skein/restoring'

export interface Mark {
  /**
   * Call it once the space exists. Resolves with true if an earlier command has begun to restore the same backup. Programs may have used the
   * space since. Rejects if the space is in use (`isInUse`), or has half of another backup. `check` may throw before anything is written.
   */
  begin(check?: () => void): Promise<boolean>
  /** The space is whole. */
  end(): Promise<void>
  /** It is not whole after all. */
  undoEnd(): Promise<void>
}

/** Whether a space was refused because it is whole, and people use it. */
export const isInUse = (error: unknown): error is SkeinError =>
  error instanceof SkeinError && error.details['isInUse'] === true

function inUse(message: string, hint: string): SkeinError {
  return new SkeinError({ ...failure('already-exists', message, { isInUse: true }), hint })
}

type Marked = {
  readonly get: () => Promise<string | undefined>
  readonly put: (backup: string) => Promise<unknown>
  readonly delete: () => Promise<unknown>
  /** What is in the space, such as `7 keys`, or undefined if it is empty. */
  readonly content: () => Promise<string | undefined>
}

const afresh = (name: string, connection: string): string =>
  `delete the space first: ${commandLine(`space delete ${name}${connection}`)}`

export function halfOfAnother(name: string, connection: string): never {
  return refuse(
    'already-exists',
    `the space ${name} has half of another backup`,
    `Repeat the restore from the backup with which it began, for example with --at SNAPSHOT, or ${afresh(name, connection)}`,
  )
}

/** `backup` tells one backup from another. */
export function markOf(
  client: Client,
  name: string,
  kind: SpaceInfo['kind'],
  backup: string,
  connection: string,
): Mark {
  const space = markedIn(client, name, kind)
  return {
    async begin(check) {
      const hint = `Choose another name, or ${afresh(name, connection)}`
      const found = await space.get().catch(async (error: unknown) => {
        // Logins are the last that comes back. If only this space asks for them, it is whole.
        const isRefused = error instanceof SkeinError && error.code === 'authentication-failed'
        if (!isRefused || name === 'default' || (await asksForLogins(client))) throw error
        throw inUse(`the space ${name} has logins already`, hint)
      })
      if (found !== undefined && found !== backup) halfOfAnother(name, connection)
      const content = found === undefined ? await space.content() : undefined
      if (content !== undefined) throw inUse(`the space ${name} has ${content} already`, hint)
      check?.()
      if (found === undefined) await space.put(backup)
      return found !== undefined
    },
    end: async () => void (await space.delete()),
    undoEnd: async () => void (await space.put(backup)),
  }
}

/** A space that asks for logins may not even tell that to somebody without one. */
export async function asksForLogins({ users }: Client): Promise<boolean> {
  try {
    return (await users.status()).enabled
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'authentication-failed') return true
    throw error
  }
}

function markedIn(client: Client, name: string, kind: SpaceInfo['kind']): Marked {
  if (kind === 'available') {
    const space = client.space(name, { kind: 'available' })
    const register = space.register(MARK)
    return {
      get: async () => register.get(),
      put: async (backup) => register.put(backup),
      delete: async () => register.delete(),
      async content() {
        for await (const { type } of space.watch({ existing: true, once: true })) if (type !== 'reset') return 'values'
        return undefined
      },
    }
  }
  if (kind === 'wide') {
    const space = client.space(name, { kind: 'wide' })
    return {
      get: async () => (await space.get(MARK))?.value,
      put: async (backup) => space.put(MARK, backup),
      delete: async () => space.delete(MARK),
      content: async () => ((await space.scan({ limit: 1, keysOnly: true }).all()).length > 0 ? 'keys' : undefined),
    }
  }
  const space = name === 'default' ? client : client.space(name)
  return {
    get: async () => text((await space.get(MARK))?.value ?? EMPTY) || undefined,
    put: async (backup) => space.put(MARK, backup),
    delete: async () => space.delete(MARK),
    async content() {
      const { count: keys } = await space.range({ prefix: '', countOnly: true })
      return keys === 0 ? undefined : count(keys, 'key')
    },
  }
}
