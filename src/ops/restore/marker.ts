/**
 * The marker key that a space holds while a backup is restored into it by value. It lets a repeated `skein restore`
 * resume, and distinguishes a partly restored space from one in use.
 */
import type { Client } from '../../client/index.ts'
import { MARKER_KEY } from '../backup/formats/index.ts'
import type { SpaceKind } from './plan.ts'

export interface RestoreMarker {
  put(): Promise<unknown>
  /** Marks the restore as complete. */
  delete(): Promise<unknown>
}

/** `digest` is the backup's SHA-256, which becomes the marker's value. */
export function restoreMarker(client: Client, name: string, kind: SpaceKind, digest: string): RestoreMarker {
  if (kind === 'available') {
    const register = client.space(name, { kind }).register(MARKER_KEY)
    return { put: async () => register.put(digest), delete: async () => register.delete() }
  }
  const space = kind === 'sharded' ? client.space(name, { kind }) : strongSpace(client, name)
  return { put: async () => space.put(MARKER_KEY, digest), delete: async () => space.delete(MARKER_KEY) }
}

export const strongSpace = (client: Client, name: string): Client => (name === 'default' ? client : client.space(name))
