/** What the CLI puts around backup and restore, in a simulated process: a backup directory, scratch files and clients. */
import { connectClient, connectObjectBackup, type Client, type ClientOptions } from '../../client/index.ts'
import type { BackupContext, Processes, SaveReport, Target } from '../../ops/backup/index.ts'
import { chooseSnapshot, clusterSource, saveCluster, sleep } from '../../ops/backup/index.ts'
import { memberAddresses } from '../../ops/doctor/index.ts'
import { spacesInSnapshot, type Restore, type SavedSpaces, type WithScratchFile } from '../../ops/restore/index.ts'
import { SkeinError, type Result } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'

/** The simulated machine on which a backup command runs. */
export type CommandMachine = {
  readonly world: World
  readonly client: Client
  readonly options: ClientOptions
  /** Called after each change to the backup directory. */
  readonly step?: (text: string) => void
}

const FILE_LATENCY_MS = 0.2

/**
 * A backup target on the operator's own disk. Unlike `BackupStore`, it waits only through the caller's `World`, so a
 * crashed process does nothing more, and the next command can see that the holder of the lock has exited.
 */
export class BackupDirectory {
  readonly files: Map<string, Uint8Array> = new Map()
  /** How often each process has opened the directory. It runs one command at a time. */
  readonly #commands = new Map<string, number>()

  open(process: string, { world, step }: Pick<BackupContext, 'world'> & Pick<CommandMachine, 'step'>): BackupContext {
    const { files } = this
    const commands = this.#commands
    commands.set(process, (commands.get(process) ?? 0) + 1)
    const self = `${process} ${commands.get(process)}`
    const processes: Processes = {
      self: () => self,
      hasExited(other) {
        const [name = '', number] = other.split(' ')
        return Number(number) < (commands.get(name) ?? 0)
      },
    }
    const later = async <T>(act: () => T): Promise<T> => sleep(world, FILE_LATENCY_MS).then(act)
    const target: Target = {
      processes,
      get: (name) => later(() => files.get(name)?.slice()),
      put(name, bytes, only) {
        const copy = bytes.slice()
        return later(() => {
          if (only === 'new' && files.has(name)) return false
          files.set(name, copy)
          step?.(`write ${name}`)
          return true
        })
      },
      list: (prefix) =>
        later(() =>
          Array.from(files)
            .filter(([name]) => name.startsWith(prefix))
            .map(([name, { length }]) => ({ name, sizeBytes: length })),
        ),
      delete: (name) =>
        later(() => {
          files.delete(name)
          step?.(`delete ${name}`)
        }),
    }
    return { world, target }
  }

  /** Notes that a process has ended its command, however it did. */
  exit(process: string): void {
    this.#commands.set(process, (this.#commands.get(process) ?? 0) + 1)
  }
}

/** `skein backup create DIR`. */
export async function backUp({ world, client, options }: CommandMachine, context: BackupContext): Promise<SaveReport> {
  const servers = async (queried: Client): Promise<readonly string[]> =>
    memberAddresses(queried, world.clock, options.endpoints)
  const source = await clusterSource(client, {
    checksums: world,
    serializable: false,
    format: 'skein',
    servers,
    warn() {},
  })
  const files = connectObjectBackup(world, options)
  return saveCluster(context, { ...source, files, owner: 'the operator' }).finally(() => files.close())
}

export function scratchFilesOf({ disk }: World): WithScratchFile {
  let depth = 0
  return async (download, use) => {
    const parts: Uint8Array[] = []
    for await (const part of download) parts.push(part)
    const path = `scratch-${depth++}`
    try {
      const written = await new Promise<Result<void>>((done) => disk.replace(path, parts, done))
      if (!written.ok) throw new SkeinError(written.error)
      return await use(path)
    } finally {
      depth--
    }
  }
}

/** Opens a snapshot as `skein restore DIR --at SNAPSHOT` does. `print` gets all its output. */
export async function openRestore(
  machine: CommandMachine,
  context: BackupContext,
  at: string,
  print: (line: string) => void = () => {},
): Promise<Restore> {
  const snapshot = await chooseSnapshot(context, { at, needsObjects: false, warn: print })
  const { files } = snapshot.manifest
  const { world, options } = machine
  return {
    ...restoreFrom(machine, spacesInSnapshot(context, snapshot, scratchFilesOf(world)), print),
    objects: files && { context, calls: connectObjectBackup(world, options), saved: files },
  }
}

/** Opens the backup of one space as `skein restore FILE` does. */
export function restoreFromFile(machine: CommandMachine, chunks: readonly Uint8Array[]): Restore {
  const download = async function* (): AsyncGenerator<Uint8Array> {
    yield* chunks
  }
  const saved: SavedSpaces = {
    others: () => [],
    has: () => true,
    placeOf: () => 'the backup file',
    withFile: async (_name, use) => scratchFilesOf(machine.world)(download(), use),
  }
  return restoreFrom(machine, saved, () => {})
}

function restoreFrom(
  { world, client, options }: CommandMachine,
  saved: SavedSpaces,
  print: (line: string) => void,
): Restore {
  return {
    world,
    client,
    addresses: options.endpoints,
    connectAs: (auth) => connectClient(world, { ...options, auth }),
    output: { json: false, print, progress: print, object() {} },
    saved,
    objects: undefined,
    copies: undefined,
    bumpRevision: 0,
    commandLine: (words) => `skein ${words}`,
  }
}
