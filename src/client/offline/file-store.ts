/**
 * A file-backed store, read whole at startup. Each commit appends one checksummed line, so it is atomic. The file is
 * compacted when most lines are obsolete.
 */
import { ok, text, utf8, concatBytes, type Failure, type Result } from '../../platform/base/index.ts'
import type { Store } from './types.ts'
import { replaceWithin, type DirectoryLock, type DiskFile, type World } from '../../platform/world/index.ts'

const FILE = 'records'
const MAX_FILE_BYTES = 2 ** 31 - 1
/** The record file is compacted once it has this many bytes and is four times the size of the live records. */
const MIN_COMPACTION_BYTES = 262_144
const COMPACTION_RATIO = 4

type Changes = ReadonlyMap<string, string | undefined>
type Location = Pick<World, 'disk' | 'checksum'> & {
  readonly directory: string
  /** The size beyond which the file is neither read nor written. Default: `MAX_FILE_BYTES`. */
  readonly limitBytes?: number
}
type Step = (done: () => void) => void

type RecordFile = Location & {
  readonly path: string
  /** The records known to be durable. */
  readonly records: Map<string, string>
  /**
   * The open record file. Undefined before the first commit, and while its contents are uncertain and need a rewrite.
   */
  file: DiskFile | undefined
  isUncertain: boolean
  /** The file offset at which the next commit is appended. */
  endBytes: number
}

/** Opens the file-backed store. Fails with `data-in-use` if another process has locked the directory. */
export function openRecordFile(location: Location, done: (opened: Result<Store>) => void): void {
  const { disk, directory } = location
  disk.makeDirectory(directory, (onCreated) => {
    if (!onCreated.ok) return done(onCreated)
    return disk.lock(directory, (locked) => done(locked.ok ? ok(storeIn(location, locked.value)) : locked))
  })
}

function storeIn(location: Location, lock: DirectoryLock): Store {
  const path = `${location.directory}/${FILE}`
  const state: RecordFile = { ...location, path, records: new Map(), file: undefined, isUncertain: false, endBytes: 0 }
  /** A queue that runs the store's file operations one at a time. */
  const steps: Step[] = []
  const run = (): void =>
    steps[0]?.(() => {
      steps.shift()
      run()
    })
  const enqueue = (step: Step): void => {
    steps.push(step)
    if (steps.length === 1) run()
  }
  return {
    kept: 'kept',
    load: (done) =>
      enqueue((next) =>
        load(state, (isReadable) => {
          done(isReadable ? new Map(state.records) : undefined)
          next()
        }),
      ),
    commit(changes, done) {
      const copy = new Map(changes)
      enqueue((next) =>
        commit(state, copy, (isStored) => {
          done(isStored)
          next()
        }),
      )
    },
    clear: (done) =>
      enqueue((next) =>
        closeFile(state, () =>
          state.disk.remove(path, () =>
            state.disk.syncDirectory(state.directory, () => {
              state.records.clear()
              state.endBytes = 0
              done()
              next()
            }),
          ),
        ),
      ),
    close: (done) =>
      enqueue((next) =>
        closeFile(state, () => {
          lock.release()
          done()
          next()
        }),
      ),
  }
}

const limitOf = ({ limitBytes = MAX_FILE_BYTES }: Location): number => limitBytes

function closeFile(state: RecordFile, done: () => void): void {
  const { file } = state
  state.file = undefined
  if (file === undefined) done()
  else file.close(done)
}

function load(state: RecordFile, done: (isReadable: boolean) => void): void {
  state.disk.readWhole(state.path, limitOf(state), (read) => {
    if (!read.ok) return done(read.error.code === 'not-found')
    for (let start = 0; start < read.value.length;) {
      const end = read.value.indexOf(10, start) + 1
      const changes = end === 0 ? undefined : changesIn(state, read.value.subarray(start, end - 1))
      // An incomplete line or a bad checksum is a torn write: no commit after it was acknowledged.
      if (changes === undefined) break
      apply(state.records, changes)
      start = end
      state.endBytes = end
    }
    state.isUncertain = state.endBytes < read.value.length
    return done(true)
  })
}

function commit(state: RecordFile, changes: Changes, done: (isStored: boolean | undefined) => void): void {
  const stored = (): void => {
    apply(state.records, changes)
    done(true)
  }
  const needsCompaction =
    state.endBytes > MIN_COMPACTION_BYTES && sizeOf(state.records) < state.endBytes / COMPACTION_RATIO
  const ended = (error: Failure | undefined): void => (error === undefined ? stored() : fail(state, error, done))
  const line = lineOf(state, changes)
  const addLine = (): void => append(state, line, ended)
  if (state.isUncertain || state.endBytes + line.length > limitOf(state)) return rewrite(state, changes, ended)
  if (!needsCompaction) return addLine()
  // If the disk has no space for a compacted copy of the file, appending the commit may still succeed.
  return rewrite(state, changes, (error) => (error?.code === 'disk-full' ? addLine() : ended(error)))
}

/** Handles a failed commit: on a full disk, truncates the partial line; otherwise the file's contents are unknown. */
function fail(state: RecordFile, { code }: Failure, done: (isStored: boolean | undefined) => void): void {
  const { file, endBytes } = state
  if (code !== 'disk-full') {
    state.isUncertain = true
    return done(undefined)
  }
  if (state.isUncertain || file === undefined) return done(false)
  return file.truncate(endBytes, (truncate) => {
    if (!truncate.ok) return fail(state, truncate.error, done)
    return file.datasync((synced) => (synced.ok ? done(false) : fail(state, synced.error, done)))
  })
}

function append(state: RecordFile, line: Uint8Array, done: (error: Failure | undefined) => void): void {
  const write = (file: DiskFile): void =>
    file.write(state.endBytes, [line], (written) => {
      if (written.ok) state.endBytes += line.length
      done(written.ok ? undefined : written.error)
    })
  if (state.file !== undefined) return write(state.file)
  return state.disk.open(state.path, { create: true, durable: true }, (opened) => {
    if (!opened.ok) return done(opened.error)
    state.file = opened.value
    return state.disk.syncDirectory(state.directory, (synced) => {
      if (synced.ok) write(opened.value)
      else done(synced.error)
    })
  })
}

function rewrite(state: RecordFile, changes: Changes, done: (error: Failure | undefined) => void): void {
  const records = new Map(state.records)
  apply(records, changes)
  // A line for each record, because one for all could exceed the longest string. The replacement is atomic anyway.
  const lines = Array.from(records, (record) => lineOf(state, new Map([record])))
  const content = concatBytes(lines)
  replaceWithin(state.disk, state.path, [content], limitOf(state), (replaced) => {
    if (!replaced.ok) return done(replaced.error)
    state.isUncertain = false
    state.endBytes = content.length
    return closeFile(state, () => done(undefined))
  })
}

function apply(records: Map<string, string>, changes: Changes): void {
  for (const [name, value] of changes) {
    if (value === undefined) records.delete(name)
    else records.set(name, value)
  }
}

function sizeOf(records: ReadonlyMap<string, string>): number {
  let size = 0
  for (const [name, value] of records) size += name.length + value.length
  return size
}

/** Line format: hex checksum, a space, and the changes as JSON, where `null` deletes a record. */
function lineOf({ checksum }: Location, changes: Changes): Uint8Array {
  const json = JSON.stringify(Array.from(changes, ([name, value]) => [name, value ?? null]))
  return utf8(`${checksum(utf8(json)).toString(16)} ${json}\n`)
}

function changesIn({ checksum }: Location, line: Uint8Array): Changes | undefined {
  const blank = line.indexOf(32)
  const json = line.subarray(blank + 1)
  if (blank < 1 || checksum(json).toString(16) !== text(line.subarray(0, blank))) return undefined
  const pairs = JSON.parse(text(json)) as readonly [string, string | null][]
  return new Map(pairs.map(([name, value]) => [name, value ?? undefined]))
}
