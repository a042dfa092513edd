/** Holds the server's identity in memory and persists each change. */
import type { Result } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { saveIdentity, type Identity } from './identity.ts'
import { createSaver, type Saver } from '../storage/file-saver.ts'

export interface IdentityStore extends Pick<Saver, 'whenIdle'> {
  readonly current: Identity
  /** Updates fields of the identity. `done` gets the result of persisting them. */
  change(fields: Partial<Identity>, done: (saved: Result<void>) => void): void
}

export function createIdentityStore(world: World, directory: string, initial: Identity): IdentityStore {
  let current = initial
  const saver = createSaver((done) =>
    saveIdentity(world, directory, current, (saved) => {
      if (!saved.ok) world.diagnostics.log('error', 'identity-not-saved', { message: saved.error.message })
      done(saved)
    }),
  )
  return {
    get current() {
      return current
    },
    change(fields, done) {
      current = { ...current, ...fields }
      saver.request(done)
    },
    whenIdle: saver.whenIdle,
  }
}
