/** Defragmentation: copies the LMDB file without its free pages, since the file never shrinks by itself. */
import { err, invariant, ok, type Done, type Failure } from '../../platform/base/index.ts'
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
export function copyFile(world: World, directory: string, from: Databases, done: Done<Databases>): void {
  const { disk } = world
  const name = fileAfter(from.name)
  const path = `${directory}/${name}`

  // A crash may have left a copy, and LMDB does not overwrite files.
  disk.remove(path, writeCopy)

  function writeCopy(): void {
    const written = (from.root as unknown as Copying).backup(path, true)
    written.then(
      () => world.endOfTurn(syncCopy),
      (error: unknown) => world.endOfTurn(() => abort(commitFailure(error))),
    )
  }

  function syncCopy(): void {
    disk.open(path, { create: false }, (opened) => {
      if (!opened.ok) return abort(opened.error)
      const file = opened.value
      return file.datasync((synced) => file.close(() => (synced.ok ? syncDirectory() : abort(synced.error))))
    })
  }

  function syncDirectory(): void {
    disk.syncDirectory(directory, (synced) => (synced.ok ? verifyCopy() : abort(synced.error)))
  }

  function verifyCopy(): void {
    checkFile(world, path, TREES, 0, (checked) => (checked.ok ? openCopy() : abort(checked.error)))
  }

  function openCopy(): void {
    let copy: Databases
    try {
      copy = openDatabases(world, directory, name)
    } catch (error) {
      return abort(commitFailure(error))
    }
    return commitOnce(copy)
  }

  /**
   * The first transaction in a compacted copy must be small. The copy has no free pages, so if the free list needed a
   * page of its own, LMDB would search the unwritten list, read invalid memory and crash.
   */
  function commitOnce(copy: Databases): void {
    const { chain, whenReported } = copy
    const sequence = chain.getEntry(CHAIN_KEY)?.version as number
    const fail = (why: Failure): void => closeAndAbort(copy, why)
    chain.put(CHAIN_KEY, CHAIN_KEY, sequence).then(
      () => world.endOfTurn(() => switchTo(copy)),
      (error: unknown) =>
        causeOf(world, error, whenReported, (cause) => classifyFailure(world, directory, cause, fail)),
    )
  }

  function switchTo(copy: Databases): void {
    setCurrentFile(world, directory, name, (switched) => {
      if (switched.ok) return done(ok(copy))
      // After any error but a full disk, it is unknown whether the switch to the compacted file took effect, so the
      // server must not write to either file.
      invariant(switched.error.code === 'disk-full', 'lmdb-current-file', switched.error.message)
      return closeAndAbort(copy, switched.error)
    })
  }

  function closeAndAbort(copy: Databases, why: Failure): void {
    copy.root.close().then(
      () => world.endOfTurn(() => abort(why)),
      (error: unknown) => world.endOfTurn(() => invariant(false, 'lmdb-closes', String(error))),
    )
  }

  function abort(why: Failure): void {
    disk.remove(path, () => disk.remove(`${path}${LOCK}`, () => done(err(why))))
  }
}
