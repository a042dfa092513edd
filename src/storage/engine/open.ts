/**
 * Opens an engine of the chosen kind. lmdb is loaded only when it is needed, so that bundles work where it is not
 * installed.
 */
import { err, failure, type Done, type Result } from '../../platform/base/index.ts'
import type { Store, World } from '../../platform/world/index.ts'
import { openLayeredEngine } from './layered.ts'
import { openMemoryEngine } from './memory.ts'
import type { Engine, EngineOptions } from './types.ts'

export type EngineKind = 'lmdb' | 'memory'

const HOW_TO_LOAD =
  'A part of it is a native file for each platform: install it on the machine that it runs on (npm install lmdb), and leave it out of a bundle (`external`).'

export function openEngine(
  kind: EngineKind,
  world: World,
  options: EngineOptions,
  done: (result: Result<Engine>) => void,
): void {
  if (kind === 'memory') return openMemoryEngine(world, options, done)
  const onStore = (opened: Result<Store>): void => openOnStore(world, options, opened, done)
  if (world.openStore !== undefined) return world.openStore(options.directory, onStore)
  import('./lmdb.ts').then(
    // Open the store outside the import's promise callback, so that the promise does not swallow an exception.
    ({ openLmdbStore }) => world.endOfTurn(() => openLmdbStore(world, options.directory, onStore)),
    (cause: unknown) =>
      world.endOfTurn(() =>
        done(
          err({ ...failure('not-found', `the package lmdb cannot be loaded: ${String(cause)}`), hint: HOW_TO_LOAD }),
        ),
      ),
  )
}

function openOnStore(world: World, options: EngineOptions, opened: Result<Store>, done: Done<Engine>): void {
  if (!opened.ok) return done(opened)
  const store = opened.value
  const engine = openLayeredEngine(world, options, store, options.directory)
  if (engine.ok) done(engine)
  else store.close(() => done(engine))
}
