/**
 * The marker key that a space holds while it is restored by value. It lets a repeated command resume, and distinguishes
 * a partly restored space from one in use.
 */
import { EMPTY, failure, refuse, SkeinError, text } from '../../../platform/base/index.ts'
import type { Client, SpaceInfo } from '../../../client/index.ts'
import { commandLine } from '../index.ts'
import { count } from '../backup-files/index.ts'

/** The slash is needed because sharded spaces require a partition key. */
const MARKER_KEY = 'skein/restoring'

export interface RestoreMarker {
  /**
   * Sets the marker in an existing space, and resolves with true if a restore of the same backup is resumed. Rejects if
   * the space is in use (`isInUse`) or holds part of another backup. `check` runs before any write.
   */
  begin(check?: () => void): Promise<boolean>
  /** Deletes the marker: the restore is complete. */
  end(): Promise<void>
  /** Sets the marker again, if a step after `end` fails. */
  undoEnd(): Promise<void>
}

/** Whether a restore was rejected because the space holds live data. */
export const isInUse = (error: unknown): error is SkeinError =>
  error instanceof SkeinError && error.details['isInUse'] === true

function inUse(message: string, hint: string): SkeinError {
  return new SkeinError({ ...failure('already-exists', message, { isInUse: true }), hint })
}

type MarkerStore = {
  readonly get: () => Promise<string | undefined>
  readonly put: (backup: string) => Promise<unknown>
  readonly delete: () => Promise<unknown>
  /** What is in the space, such as `7 keys`, or undefined if it is empty. */
  readonly content: () => Promise<string | undefined>
}

const deleteHint = (name: string, connection: string): string =>
  `delete the space first: ${commandLine(`space delete ${name}${connection}`)}`

export function rejectOtherBackup(name: string, connection: string): never {
  return refuse(
    'already-exists',
    `the space ${name} has half of another backup`,
    `Repeat the restore from the backup with which it began, for example with --at SNAPSHOT, or ${deleteHint(name, connection)}`,
  )
}

/** `backup` is the backup's SHA-256, which becomes the marker's value. */
export function restoreMarker(
  client: Client,
  name: string,
  kind: SpaceInfo['kind'],
  backup: string,
  connection: string,
): RestoreMarker {
  const space = markerStoreIn(client, name, kind)
  return {
    async begin(check) {
      const hint = `Choose another name, or ${deleteHint(name, connection)}`
      const found = await space.get().catch(async (error: unknown) => {
        // Authentication is restored last, so a space that requires it when `default` does not is complete.
        const isRefused = error instanceof SkeinError && error.code === 'authentication-failed'
        if (!isRefused || name === 'default' || (await requiresAuth(client))) throw error
        throw inUse(`the space ${name} has logins already`, hint)
      })
      if (found !== undefined && found !== backup) rejectOtherBackup(name, connection)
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

/** With authentication enabled, even the status call may be rejected. */
export async function requiresAuth({ users }: Client): Promise<boolean> {
  try {
    return (await users.status()).enabled
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'authentication-failed') return true
    throw error
  }
}

function markerStoreIn(client: Client, name: string, kind: SpaceInfo['kind']): MarkerStore {
  if (kind === 'available') {
    const space = client.space(name, { kind: 'available' })
    const register = space.register(MARKER_KEY)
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
      get: async () => (await space.get(MARKER_KEY))?.value,
      put: async (backup) => space.put(MARKER_KEY, backup),
      delete: async () => space.delete(MARKER_KEY),
      content: async () => ((await space.scan({ limit: 1, keysOnly: true }).all()).length > 0 ? 'keys' : undefined),
    }
  }
  const space = name === 'default' ? client : client.space(name)
  return {
    get: async () => text((await space.get(MARKER_KEY))?.value ?? EMPTY) || undefined,
    put: async (backup) => space.put(MARKER_KEY, backup),
    delete: async () => space.delete(MARKER_KEY),
    async content() {
      const { count: keys } = await space.range({ prefix: '', countOnly: true })
      return keys === 0 ? undefined : count(keys, 'key')
    },
  }
}
