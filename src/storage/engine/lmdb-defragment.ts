/** Defragmentation: copies the LMDB file without its free pages, since the file never shrinks by itself. */
import { err, invariant, ok, type Failure, type Result } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { CHAIN_KEY, type Databases, LOCK, openDatabases, TREES } from './lmdb-databases.ts'
import { causeOf, classifyFailure, commitFailure } from './lmdb-failure.ts'
import { checkFile, fileAfter, setCurrentFile } from './lmdb-file.ts'

/** An lmdb method missing from its published types. */
type Copying = { backup(path: string, compact: boolean): Promise<void> }

/**
 * Makes a compacted copy of the data file on an LMDB thread, then durably switches to it. No commit may run meanwhile.
 * Crash-safe, because both files have the same contents.
 */
export function copyFile(
  world: World,
  directory: string,
  from: Databases,
  done: (result: Result<Databases>) => void,
): void {
  const { disk } = world
  const name = fileAfter(from.name)
  const path = `${directory}/${name}`
  const abort = (why: Failure): void => disk.remove(path, () => disk.remove(`${path}${LOCK}`, () => done(err(why))))
  const count = (): void => {
    let copy: Databases
    try {
      copy = openDatabases(world, directory, name)
    } catch (error) {
      return abort(commitFailure(error))
    }
    const abandon = (why: Failure): void =>
      void copy.root.close().then(
        () => world.endOfTurn(() => abort(why)),
        (error: unknown) => world.endOfTurn(() => invariant(false, 'lmdb-closes', String(error))),
      )
    const { chain, whenReported } = copy
    // The first transaction in a compacted copy must be small. The copy has no free pages, so if the free list needed a
    // page of its own, LMDB would search the unwritten list, read invalid memory and crash.
    return void chain.put(CHAIN_KEY, CHAIN_KEY, chain.getEntry(CHAIN_KEY)?.version as number).then(
      () =>
        world.endOfTurn(() =>
          setCurrentFile(world, directory, name, (set) => {
            if (set.ok) return done(ok(copy))
            const { code, message } = set.error
            // After any error but a full disk, it is unknown whether the switch to the compacted file took effect, so
            // the server must not write to either file.
            invariant(code === 'disk-full', 'lmdb-current-file', message)
            return abandon(set.error)
          }),
        ),
      (error: unknown) =>
        causeOf(world, error, whenReported, (cause) => classifyFailure(world, directory, cause, abandon)),
    )
  }
  const makeDurable = (): void =>
    disk.open(path, { create: false }, (opened) => {
      if (!opened.ok) return abort(opened.error)
      const copy = opened.value
      return copy.datasync((synced) =>
        copy.close(() => {
          if (!synced.ok) return abort(synced.error)
          return disk.syncDirectory(directory, (named) => {
            if (!named.ok) return abort(named.error)
            return checkFile(world, path, TREES, 0, (checked) => (checked.ok ? count() : abort(checked.error)))
          })
        }),
      )
    })
  // Remove any compacted copy left by a crash: LMDB does not overwrite files.
  disk.remove(path, () => {
    const copied = (from.root as unknown as Copying).backup(path, true)
    copied.then(
      () => world.endOfTurn(makeDurable),
      (error: unknown) => world.endOfTurn(() => abort(commitFailure(error))),
    )
  })
}
