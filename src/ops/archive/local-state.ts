/** The file `archive` in a data directory: what the directory knows of its archive. */
import { createSaver } from '../../cluster/member/index.ts'
import type { SourceReplica } from '../../cluster/member/index.ts'
import { text, utf8 } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { RecoveredGroup } from '../../storage/wal/index.ts'
import { resultOf, unlessMissing } from './waits.ts'

export const STATE_FILE = 'archive'
const FORMAT = 1
const MAX_FILE_BYTES = 64 * 1024 * 1024
/** Of the processes that have connected without writing a record, only the last few can have a request in flight. */
const MAX_WRITERS = 16

/** The last index in the WAL of each local replica, by `logKey`. */
export type LogEnds = Readonly<Partial<Record<string, number>>>

/** A process that may have written to the archive. The next start records the ends of the logs that it `left`. */
export type KnownWriter = { readonly id: string; readonly left?: LogEnds }

/** The archive has all that the directory has acknowledged, up to the `record` with this number. */
export type Supersedable = {
  readonly record: number
  /** The last index of each group's log. A longer log voids the note. */
  readonly logEnds: Readonly<Partial<Record<number, number>>>
  /** Whether another server has asked for the archive, and is about to claim it. */
  readonly isAwaited: boolean
}

export type LocalState = {
  /** Known once the store has its identity. */
  readonly store?: string | undefined
  readonly writers: readonly KnownWriter[]
  /** The data has changed other than by the logs since the last image. */
  readonly needsBreak?: boolean
  /** Data was erased since the last image. */
  readonly needsImage?: boolean
  /** The directory must not serve before it has reached the target: it is `new`, or may have been `handed-over`. */
  readonly awaitsTarget?: 'new' | 'handed-over' | undefined
  readonly supersedable?: Supersedable | undefined
  /** The directory is being restored as a standby, which displaces no running server. */
  readonly isStandby?: boolean
}

export const logKey = ({ group, replica }: SourceReplica): string => `${group}:${replica.toString(16)}`

/** Records where the last process has left the logs, unless an earlier start has. */
export function withLogEnds(
  { writers }: LocalState,
  replicas: readonly SourceReplica[],
  recovered: readonly RecoveredGroup[],
): readonly KnownWriter[] {
  const lastIndexes = new Map(recovered.map(({ group, lastIndex }) => [group, lastIndex]))
  const left = Object.fromEntries(replicas.map((replica) => [logKey(replica), lastIndexes.get(replica.group) ?? 0]))
  return writers.map((writer) => (writer.left === undefined ? { ...writer, left } : writer))
}

/** Adds a writer, and forgets those before the archive's `owner`, whose numbers are taken. */
export function withWriter({ writers }: LocalState, owner: string, id: string): readonly KnownWriter[] {
  const others = writers.filter((writer) => writer.id !== id)
  const [first, ...later] = others.slice(
    Math.max(
      0,
      others.findIndex((writer) => writer.id === owner),
    ),
  )
  return [...(first === undefined ? [] : [first]), ...later.slice(-MAX_WRITERS), { id }]
}

/** Undefined if there is no such file, or it is damaged: the directory then cannot prove that it is the writer. */
export async function readLocalState(world: World, directory: string): Promise<LocalState | undefined> {
  const read = resultOf<Uint8Array>((done) => world.disk.readWhole(`${directory}/${STATE_FILE}`, MAX_FILE_BYTES, done))
  const [checksum, json = ''] = text((await read.catch(unlessMissing)) ?? new Uint8Array()).split('\n')
  if (json === '' || checksum !== String(world.checksum(utf8(json)))) return undefined
  const { format, ...state } = JSON.parse(json) as LocalState & { readonly format: unknown }
  return format === FORMAT ? state : undefined
}

export class LocalStateFile {
  #current: LocalState
  readonly #saver: ReturnType<typeof createSaver>
  readonly #read: () => Promise<LocalState | undefined>

  constructor(world: World, directory: string, state: LocalState) {
    this.#current = state
    this.#read = async () => readLocalState(world, directory)
    this.#saver = createSaver((done) => {
      const json = JSON.stringify({ format: FORMAT, ...this.#current })
      world.disk.replace(`${directory}/${STATE_FILE}`, [utf8(`${world.checksum(utf8(json))}\n${json}\n`)], done)
    })
  }

  get current(): LocalState {
    return this.#current
  }

  /** Call it with the directory locked. */
  async load(): Promise<void> {
    this.#current = (await this.#read()) ?? this.#current
  }

  /** The change takes effect at once. If it cannot be saved, the next one saves it too. */
  async change(fields: Partial<LocalState>): Promise<void> {
    this.#current = { ...this.#current, ...fields }
    return resultOf((done) => this.#saver.request(done))
  }

  whenIdle(callback: () => void): void {
    this.#saver.whenIdle(callback)
  }
}
