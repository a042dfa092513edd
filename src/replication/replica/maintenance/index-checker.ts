/** Runs the local check of a replica's secondary indexes in the background, one time slice per turn. */
import { workSlice } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { StoreView } from '../types.ts'

const SLICE = { maxMs: 4, maxSteps: 8 } as const

export type IndexChecker = {
  /** Does nothing while a check is running. */
  start(): void
  close(): void
}

export function createIndexChecker(world: World, currentStore: () => StoreView, onCorrupt: () => void): IndexChecker {
  let running: { readonly store: StoreView; readonly work: ReturnType<StoreView['checkIndexes']> } | undefined

  const step = (): boolean => {
    // After a snapshot install, the old store's definitions no longer describe the engine.
    if (running?.store !== currentStore()) return true
    const { done = false, value: problem } = running.work.next()
    if (problem === undefined) return done
    world.diagnostics.log('error', 'index-corrupt', { problem })
    onCorrupt()
    return true
  }
  const slice = (): void => {
    if (workSlice(() => world.clock.monotonicMs(), SLICE, step)) running = undefined
    else world.endOfTurn(slice)
  }
  return {
    start() {
      const store = currentStore()
      if (running !== undefined || store.indexes().length === 0) return
      running = { store, work: store.checkIndexes() }
      world.endOfTurn(slice)
    },
    close() {
      running = undefined
    },
  }
}
