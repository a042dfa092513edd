/** Lets a simulated application read its embedded server's store as a real one does from its own thread. */
import type { LocalServer } from '../client/index.ts'
import type { RunningServer } from '../cluster/member/index.ts'
import { invariant } from '../platform/base/index.ts'
import type { World } from '../platform/world/index.ts'
import { LocalStores } from '../server/embedded/index.ts'
import type { ReadOnlyStore } from '../storage/engine/index.ts'
import { SIM_SHARED_MEMORY } from './sim/shared-memory.ts'

/** A simulated read is never interleaved with a commit, so it needs no transaction. */
function openForReading(world: World): ReadOnlyStore {
  const store = world.lastStore?.()
  invariant(store !== undefined, 'store-is-open')
  return {
    peek: (slot, key) => store.get(slot, key),
    read: (slot, from, options) => store.read(slot, from, options),
    count(slot, start, until, most = Number.POSITIVE_INFINITY) {
      const { length } = store.read(slot, start, { until, limit: most + 1, reverse: false, exclusive: false })
      return length > most ? undefined : length
    },
    release: () => undefined,
    close: () => undefined,
  }
}

/** `world` is that of the server's process. `onRead` is called for each read that is answered locally. */
export function simulateLocalStores(world: World, server: RunningServer, onRead?: () => void): LocalServer['open'] {
  const isRunning = (): boolean => {
    onRead?.()
    return true
  }
  const stores = new LocalStores({ memory: SIM_SHARED_MEMORY, openStore: () => openForReading(world), isRunning })
  let nextId = 1
  return async (space, metadata) =>
    new Promise((resolve) =>
      world.endOfTurn(() => {
        const shareId = nextId++
        // Like a message between threads, it comes later than the end itself.
        const onEnd = (): void => void world.clock.setTimer(1, () => stores.onEnded(shareId))
        const grant = server.grantReads(space, { by: { metadata }, shareId, onEnd })
        resolve(grant && stores.open(grant, () => world.clock.wallMs()))
      }),
    )
}
