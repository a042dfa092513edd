/** The application's data: what it writes, and the check that every acknowledged write is still there (`durable`). */
import { codecs, type Client, type JobQueue } from '../../../client/index.ts'
import { EMPTY, equalBytes, latin1, SkeinError, utf8 } from '../../../platform/base/index.ts'
import type { SimDisk } from '../../sim/disk.ts'

/** Small enough for a cheap run. Objects above `inlineBytes` are blobs, and the others are packed at once. */
export const OBJECT_TUNING = { inlineBytes: 2_000, packFromBytes: 0, packBytes: 3_000 } as const
const PACKED_BYTES = 900
const LARGE_BYTES = 8_000
const REPLICAS = 3
const BUCKET = 'documents'
/** Written before any step, so only another cluster lacks it. */
const FIRST_KEY = 'founded'

type DataKind = {
  /** `servers` is the size of the cluster. */
  write(client: Client, id: string, servers: number): Promise<unknown>
  has(client: Client, id: string): Promise<boolean>
}

type Keys = { put(key: string, value: string): Promise<unknown>; get(key: string): Promise<unknown> }

const keysIn = (space: (client: Client) => Keys): DataKind => ({
  write: async (client, id) => space(client).put(id, id),
  has: async (client, id) => (await space(client).get(id)) !== undefined,
})

function objectsOf(sizeBytes: number): DataKind {
  const contentOf = (id: string): Uint8Array => utf8(''.padEnd(sizeBytes, `${id} `))
  return {
    write: async (client, id) => client.bucket(BUCKET).put(id, contentOf(id)),
    async has(client, id) {
      const object = await client.bucket(BUCKET).get(id)
      return object !== undefined && equalBytes(await object.bytes(), contentOf(id))
    },
  }
}

const mails = (client: Client): JobQueue<string> => client.queue('mails', codecs.text)
const cart = (client: Client) => client.space('carts', { kind: 'available' }).set('cart')

export type KindName = 'key' | 'order' | 'customer' | 'job' | 'crdt' | 'large' | 'packed'

const KINDS: Readonly<Record<KindName, DataKind>> = {
  key: keysIn((client) => client),
  order: keysIn((client) => client.space('orders')),
  customer: keysIn((client) => client.space('customers', { kind: 'sharded' })),
  job: {
    write: async (client, id) => mails(client).push(id, { id }),
    // In this order, because a worker may complete the job between the two reads.
    has: async (client, id) => (await mails(client).get(id)) !== undefined || (await client.get(id)) !== undefined,
  },
  crdt: {
    // A write on one replica may be lost with its disk.
    write: async (client, id, servers) => cart(client).add(id, { replicas: Math.min(2, servers) }),
    has: async (client, id) => cart(client).has(id),
  },
  large: objectsOf(LARGE_BYTES),
  packed: objectsOf(PACKED_BYTES),
}

export const KIND_NAMES = Object.keys(KINDS) as readonly KindName[]
type LedgerEntry = { readonly kind: KindName; readonly id: string }

export const ROOT = { username: 'root', password: 'secret' } as const

export async function enableUsers(client: Client): Promise<void> {
  await client.users.add(ROOT.username, ROOT.password, { ifNotExists: true })
  await client.users.grant(ROOT.username, 'root')
  await client.users.enable()
}

export async function setUp(client: Client, hasUsers: boolean): Promise<void> {
  if (hasUsers) await enableUsers(client)
  const options = { replicas: REPLICAS, ifNotExists: true }
  await client.spaces.create('orders', options)
  await client.spaces.create('carts', { ...options, kind: 'available' })
  await client.spaces.createSharded('customers', { ...options, splits: ['5/'] })
  await client.buckets.create(BUCKET)
  await client.put(FIRST_KEY, '')
}

export const startWorker = (client: Client): ReturnType<JobQueue<string>['work']> =>
  mails(client).work(async ({ value }) => client.with({ codec: codecs.text }).op.put(value, 'sent'), {
    onError: () => undefined,
  })

export const isFirstCluster = async (client: Client): Promise<boolean> => (await client.get(FIRST_KEY)) !== undefined

const blobsOn = (disk: SimDisk): ReturnType<SimDisk['files']> =>
  disk.files().filter(({ path }) => path.includes('/files/'))

export const blobBytesOn = (disk: SimDisk): number => blobsOn(disk).reduce((sum, { size }) => sum + size, 0)

/** The ids of the objects whose content is in a blob on the disk. */
function objectsOn(disk: SimDisk): ReadonlySet<string> {
  const blobs = blobsOn(disk)
  return new Set(
    blobs.flatMap(({ path }) => latin1(disk.peek(path) ?? EMPTY).match(/(?<= )\d\/[a-z]+-\d+(?= )/g) ?? []),
  )
}

export const holdsPack = (disk: SimDisk): boolean => Array.from(objectsOn(disk)).some((id) => id.includes('packed'))

/** Resolves with a call's `SkeinError`. Any other error is a bug. */
export async function orError<T>(call: Promise<T>): Promise<T | SkeinError> {
  return call.catch((error: unknown) => (error instanceof SkeinError ? error : Promise.reject(error as Error)))
}

export class Ledger {
  readonly acknowledged: LedgerEntry[] = []
  /** The objects that have had a replica on every disk, or three, with the most replicas seen. */
  readonly #replicated = new Map<string, number>()
  #writes = 0

  async write(client: Client, kind: KindName, servers: number): Promise<void> {
    const number = this.#writes++
    const id = `${number % 10}/${kind}-${number}`
    await KINDS[kind].write(client, id, servers)
    this.acknowledged.push({ kind, id })
  }

  /** Describes a large object that is on fewer than two disks, or on fewer than three after it had all its replicas. */
  findUnderReplicated(disks: readonly SimDisk[]): string | undefined {
    const contents = disks.map(objectsOn)
    for (const { id } of this.acknowledged.filter(({ kind }) => kind === 'large')) {
      const replicas = contents.filter((objects) => objects.has(id)).length
      const required = Math.min(disks.length, this.#replicated.has(id) ? REPLICAS : 2)
      if (replicas < required) return `${id} is on ${replicas} disks instead of ${required}`
      if (replicas >= Math.min(disks.length, REPLICAS))
        this.#replicated.set(id, Math.max(replicas, this.#replicated.get(id) ?? 0))
    }
    return undefined
  }

  /**
   * Call it when a missing instance returns as the same member. Unlike a new server, it is ready before it has fetched
   * the objects that it has missed (MEMBER-11, CONSISTENCY-68).
   */
  noteReturn(): void {
    for (const [id, replicas] of this.#replicated) if (replicas < REPLICAS) this.#replicated.delete(id)
  }
}

/** Why a write cannot be read, or undefined if it can. */
export async function whyMissing(client: Client, { kind, id }: LedgerEntry): Promise<string | undefined> {
  const found = await orError(KINDS[kind].has(client, id))
  if (found instanceof SkeinError) return `${id}: ${found.message}`
  return found ? undefined : `${id} is missing`
}
