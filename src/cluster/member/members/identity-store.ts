/** Holds the server's identity in memory and persists each change. */
import type { Result } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { saveIdentity, type Identity } from './identity.ts'
import { createSaver, type Saver } from '../storage/file-saver.ts'
import type { Task, Tasks } from '../../../platform/tasks/index.ts'

const RETRY_MS = 1_000

export interface IdentityStore extends Pick<Saver, 'whenIdle'> {
  readonly current: Identity
  /** Updates fields of the identity. `done` gets the result of persisting them. */
  change(fields: Partial<Identity>, done: (saved: Result<void>) => void): void
}

export function createIdentityStore(world: World, tasks: Tasks, directory: string, initial: Identity): IdentityStore {
  let current = initial
  const saver = createSaver((done) =>
    saveIdentity(world, directory, current, (saved) => {
      if (!saved.ok) world.diagnostics.log('error', 'identity-not-saved', { message: saved.error.message })
      done(saved)
      if (saved.ok) retry?.end()
      retry = saved.ok ? undefined : (retry ?? retryUntilSaved())
    }),
  )
  /** Most changes are made once, by callers that do not wait for the result. */
  let retry: Task | undefined
  const retryUntilSaved = (): Task =>
    tasks.begin({
      name: 'save-identity',
      everyMs: RETRY_MS,
      step: (ended) => saver.request(ended),
    })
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
