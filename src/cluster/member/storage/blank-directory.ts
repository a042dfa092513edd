/** Empties the data directory of a server that has found its disk lost, or another cluster, before any client wrote to it. */
import { err, ok, type Done, type Result } from '../../../platform/base/index.ts'
import type { Disk, World } from '../../../platform/world/index.ts'
import { IDENTITY_FILE, lostDiskFailure, readIdentity } from '../members/identity.ts'

const SUBDIRECTORIES = ['log', 'engine'] as const
const MEMBER_FILES = /^(?:copies\.json|incarnation|lineage|past\.[\w.-]+)$/

/**
 * Does nothing if there is no identity. Errors: those of the disk, and wrong-instance unless the identity is marked as
 * lost and blank.
 */
export function discardBlankDirectory(world: World, directory: string, done: Done<void>): void {
  const { disk } = world
  disk.lock(directory, (locked) => {
    if (!locked.ok) return done(locked)
    const finish = (result: Result<void>): void => {
      locked.value.release()
      done(result)
    }
    return readIdentity(world, directory, (read) => {
      if (!read.ok) return finish(read)
      const identity = read.value
      if (identity === undefined) return finish(ok())
      if (!identity.lostDisk || identity.isBlank !== true) return finish(err(lostDiskFailure(identity, directory)))
      return removeMemberFiles(disk, directory, finish)
    })
  })
}

/** Lets a founder that has met another cluster join it. The caller has locked the directory. */
export function discardIfAbandoned(world: World, directory: string, name: string, done: Done<void>): void {
  readIdentity(world, directory, (read) => {
    if (!read.ok) return done(read)
    const isAbandoned = read.value?.isAbandoned === true && read.value.name === name
    return isAbandoned ? removeMemberFiles(world.disk, directory, done) : done(ok())
  })
}

function removeMemberFiles(disk: Disk, directory: string, done: Done<void>): void {
  // The identity goes last: until then, a start after a crash resumes here.
  const steps: Step[] = [
    ...SUBDIRECTORIES.map((name) => removeFiles(disk, `${directory}/${name}`, () => true)),
    removeFiles(disk, directory, (name) => MEMBER_FILES.test(name)),
    removeFiles(disk, directory, (name) => name === IDENTITY_FILE),
  ]
  return inSequence(steps, done)
}

type Step = (done: Done<void>) => void

function inSequence([first, ...rest]: readonly Step[], done: Done<void>): void {
  if (first === undefined) return done(ok())
  return first((result) => (result.ok ? inSequence(rest, done) : done(result)))
}

function removeFiles(disk: Disk, directory: string, matches: (name: string) => boolean): Step {
  const remove = (name: string): Step => {
    return (done) => disk.remove(`${directory}/${name}`, done)
  }
  const sync: Step = (done) => disk.syncDirectory(directory, done)
  return (done) =>
    disk.list(directory, (listed) => {
      if (!listed.ok) return done(listed.error.code === 'not-found' ? ok() : listed)
      return inSequence([...listed.value.filter(matches).map(remove), sync], done)
    })
}
