/**
 * The simulator's stand-in for LMDB, under the production engine. It reads from memory, and writes each commit as one
 * file of the simulated disk, atomically. So every disk fault reaches it without code of its own: a crash loses the
 * commits in flight, a full disk refuses them, and a wiped, corrupted or rolled-back disk takes the store with it.
 *
 * Files are numbered. An image holds the whole store, and supersedes the files before it.
 */
import { type Done, err, failure, invariant, ok, type Result } from '../../platform/base/index.ts'
import { EMPTY_STORE_BYTES, MAX_STORE_KEY_BYTES, type Store, type World } from '../../platform/world/index.ts'
import { SIM_SHARED_MEMORY } from './shared-memory.ts'
import { decodeStoreFile, encodeStoreFile } from './store-file.ts'
import { changesOf, type StoreChange, StoreSlots } from './store-slots.ts'

/** As many as LMDB's store has. */
const SLOTS = 128
/** Commits between two images. */
const MAX_DELTAS = 16
const MAX_FILE_BYTES = 2 ** 31

type FileName = { readonly number: number; readonly kind: 'image' | 'delta' }
type Commit = { readonly changes: readonly StoreChange[]; readonly isDefragment: boolean; readonly done: Done<void> }

type State = {
  readonly world: Pick<World, 'disk' | 'endOfTurn'>
  readonly directory: string
  readonly slots: StoreSlots
  /** The files on disk, oldest first. */
  files: FileName[]
  /** The peak of the live bytes since the last defragmentation: like LMDB, the store never shrinks by itself. */
  allocatedBytes: number
  /** The first one is being written. */
  commits: Commit[]
  /** Set by a failed commit. An image needs more space than a delta, so none is written until a commit succeeds. */
  wasRefused: boolean
  /** Completes a `close` that waits for a defragmentation. */
  onIdle: (() => void) | undefined
}

/** The parts of a process's World that the engine and its readers use. */
export function simulatedStorage(
  world: () => State['world'],
): Required<Pick<World, 'openStore' | 'lastStore' | 'sharedMemory'>> {
  let last: Store | undefined
  return {
    openStore: (directory, done) =>
      openSimStore(world(), directory, (opened) => {
        if (opened.ok) last = opened.value
        done(opened)
      }),
    lastStore: () => last,
    sharedMemory: SIM_SHARED_MEMORY,
  }
}

const pathOf = ({ directory }: State, { number, kind }: FileName): string => `${directory}/${number}.${kind}`

/** Failures: engine-damaged, and errors of the disk. */
export function openSimStore(world: State['world'], directory: string, done: Done<Store>): void {
  const { disk } = world
  disk.makeDirectory(directory, (made) => {
    if (!made.ok) return done(made)
    // The last process may have exited between a commit's rename and the fsync of its directory.
    disk.syncDirectory(directory, (synced) => {
      if (!synced.ok) return done(synced)
      disk.list(directory, (names) => {
        if (!names.ok) return done(names)
        const files = parseNames(names.value)
        const slots = new StoreSlots(SLOTS)
        const idle = { allocatedBytes: 0, commits: [], wasRefused: false, onIdle: undefined }
        const state: State = { world, directory, slots, files, ...idle }
        const image = files.findLastIndex(({ kind }) => kind === 'image')
        load(state, files.slice(Math.max(0, image)), done)
      })
    })
  })
}

function parseNames(names: readonly string[]): FileName[] {
  return names
    .flatMap((name): FileName[] => {
      const [number, kind] = name.split('.')
      return kind === 'image' || kind === 'delta' ? [{ number: Number(number), kind }] : []
    })
    .sort((a, b) => a.number - b.number)
}

function load(state: State, [name, ...later]: readonly FileName[], done: Done<Store>): void {
  if (name === undefined) return done(ok(storeOf(state)))
  const path = pathOf(state, name)
  state.world.disk.readWhole(path, MAX_FILE_BYTES, (read) => {
    if (!read.ok) return done(read)
    const file = decodeStoreFile(read.value)
    if (file === undefined)
      return done(err(failure('engine-damaged', `${path}: its checksum is wrong`, { file: path })))
    state.slots.apply(file.changes)
    state.allocatedBytes = Math.max(file.allocatedBytes, state.slots.liveBytes)
    load(state, later, done)
  })
}

function storeOf(state: State): Store {
  const { world, slots } = state
  let isOpen = true
  const isDefragmenting = (): boolean => state.commits.some(({ isDefragment }) => isDefragment)
  const submit = (commit: Commit): void => {
    invariant(isOpen, 'commit-after-close')
    if (state.commits.push(commit) === 1) writeNext(state)
  }
  return {
    maxKeyBytes: MAX_STORE_KEY_BYTES,
    slots: SLOTS,
    path: () => state.directory,
    get: (slot, key, view) => slots.get(slot, key, view),
    read: (slot, from, options, view) => slots.read(slot, from, options, view),
    pin: () => slots.pin(),
    commit: (write, done) => submit({ changes: changesOf(write), isDefragment: false, done }),
    sizeBytes: () => EMPTY_STORE_BYTES + state.allocatedBytes,
    inUseBytes: () => EMPTY_STORE_BYTES + slots.liveBytes,
    compact(done) {
      if (!isDefragmenting()) return submit({ changes: [], isDefragment: true, done })
      return world.endOfTurn(() => done(err(failure('too-many-requests', 'the engine is already being compacted'))))
    },
    close(done) {
      const hasCommits = state.commits.some(({ isDefragment }) => !isDefragment)
      invariant(!hasCommits, 'close-during-commit')
      isOpen = false
      const closed = (): void => world.endOfTurn(() => done(ok()))
      if (isDefragmenting()) state.onIdle = closed
      else closed()
    },
  }
}

function writeNext(state: State): void {
  const [commit] = state.commits
  if (commit === undefined) return state.onIdle?.()
  const { slots, files } = state
  const isImage = commit.isDefragment || (files.length > MAX_DELTAS && !state.wasRefused)
  const name: FileName = { number: (files.at(-1)?.number ?? 0) + 1, kind: isImage ? 'image' : 'delta' }
  const changes = isImage ? [...slots.image(), ...commit.changes] : commit.changes
  const allocatedBytes = commit.isDefragment ? 0 : state.allocatedBytes
  state.world.disk.replace(pathOf(state, name), [encodeStoreFile({ allocatedBytes, changes })], (written) => {
    if (!written.ok) return refuse(state, commit, written)
    slots.apply(commit.changes)
    state.allocatedBytes = Math.max(allocatedBytes, slots.liveBytes)
    state.wasRefused = false
    // A file that cannot be removed is found again at the next start.
    if (isImage) for (const old of files) state.world.disk.remove(pathOf(state, old), () => undefined)
    state.files = isImage ? [name] : [...files, name]
    state.commits.shift()
    writeNext(state)
    commit.done(ok())
  })
}

/** A failed commit fails those behind it. A failed defragmentation changes nothing, so they continue. */
function refuse(state: State, commit: Commit, result: Result<void>): void {
  const failed = state.commits.splice(0, commit.isDefragment ? 1 : Number.POSITIVE_INFINITY)
  state.wasRefused = true
  // The file may exist although its fsync failed, so its number is never used again.
  if (commit.isDefragment) state.files.push({ number: (state.files.at(-1)?.number ?? 0) + 1, kind: 'image' })
  writeNext(state)
  for (const { done } of failed) done(result)
}
