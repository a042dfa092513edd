/**
 * Gives the applications empty disks as the embedding guide says: one at a time, waiting only for readiness. A move stops
 * the application first, and a loss kills it under load.
 */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { serverName } from '../../../../src/lab/real/command-lines.ts'
import { BUCKET } from '../../../../src/lab/scenarios/s3-retries.ts'
import { awaitNoProblems, retry } from '../cluster.ts'
import type { Feature } from '../feature.ts'
import { ALL_EMBEDDED, SPARED_SERVER } from '../layout.ts'
import { stopGracefully } from '../operations.ts'
import { blobsIn } from '../packed-objects.ts'
import type { Soak } from '../windows.ts'
import { listSpaces, memberOf } from './listings.ts'
import { checkReplicated, type ListedSpace } from './placement-checker.ts'

const LARGE_OBJECTS = 8
/** Sizes by which each feature's blobs can be found on a disk. */
const LARGE_BYTES = { moved: 500_000, lost: 300_000 } as const

type CountBlobs = (disk: string) => number

export type ReadyServer = {
  /** The member that it has replaced. */
  readonly former: bigint
  readonly spaces: readonly ListedSpace[]
  /** How many of the large objects are on its disk. */
  readonly blobs: number
}

/** The spared server keeps its disk, so reads would not show that another was ready too early. */
export const checkReady = ({ former, spaces, blobs }: ReadyServer): readonly string[] => [
  ...checkReplicated(spaces, former),
  ...(blobs < LARGE_OBJECTS ? [`under-replicated: the disk has ${blobs} of ${LARGE_OBJECTS} large objects`] : []),
]

export const EMPTY_DISKS: Feature = {
  layout: ALL_EMBEDDED,
  cases: ['moves to empty disks'],
  async start(soak) {
    const blobs = await putLargeObjects(soak, 'moved')
    const run = async (): Promise<void> => {
      await soak.cluster.awaitHealthy('/readyz')
      for (const server of replaceable(soak)) {
        await replaceDisk(soak, server, blobs, async () => stopGracefully(soak, server))
        soak.reached('moves to empty disks')
      }
      await awaitDepartures(soak)
    }
    return { procedures: [{ name: 'the applications move to empty disks', run }] }
  },
}

/** The workloads' checkers find a write that was lost with the disk. */
export const LOST_DISKS: Feature = {
  layout: ALL_EMBEDDED,
  cases: ['lost disks replaced'],
  async start(soak) {
    const blobs = await putLargeObjects(soak, 'lost')
    const run = async (round: number): Promise<void> => {
      const servers = replaceable(soak)
      const server = servers[round % servers.length] as number
      await soak.cluster.awaitHealthy('/readyz')
      await replaceDisk(soak, server, blobs, async () => soak.cluster.processes[server]?.kill())
      await awaitDepartures(soak)
      soak.reached('lost disks replaced')
    }
    return { procedures: [{ name: 'an application is killed, and loses its disk', run }] }
  },
}

const replaceable = ({ cluster }: Soak): readonly number[] =>
  cluster.layout.embedded.filter((server) => server !== SPARED_SERVER)

/** Resolves with a function that counts their blobs on a disk. */
async function putLargeObjects({ cluster, root }: Soak, kind: keyof typeof LARGE_BYTES): Promise<CountBlobs> {
  const sizeBytes = LARGE_BYTES[kind]
  for (let i = 0; i < LARGE_OBJECTS; i++)
    await retry(async () => root.bucket(BUCKET).put(`stock/${kind}-${i}`, String(i).repeat(sizeBytes)))
  const blobs = blobsIn(cluster.directory, sizeBytes)
  return (disk) => [...blobsIn(disk, sizeBytes)].filter((blob) => blobs.has(blob)).length
}

async function replaceDisk(
  soak: Soak,
  server: number,
  countBlobs: CountBlobs,
  stop: () => Promise<unknown>,
): Promise<void> {
  const { cluster, root } = soak
  const name = serverName(server)
  const disk = join(cluster.directory, name)
  const { id: former } = await memberOf(root, server)
  await stop()
  rmSync(disk, { recursive: true })
  cluster.processes[server]?.start(cluster.commandOf(server, { replaceLostDisk: true }))
  await cluster.awaitHealthy('/readyz')
  const blobs = countBlobs(disk)
  const spaces = await retry(async () => listSpaces(root))
  for (const problem of checkReady({ former, spaces, blobs })) soak.fail(`${name} is ready too early: ${problem}`)
  soak.log(`${name} is ready on its new disk`)
}

async function awaitDepartures({ root }: Soak): Promise<void> {
  await awaitNoProblems(async () => {
    const { members } = await root.memberList({ linearizable: true })
    return members.flatMap(({ name, leaves }) => (leaves === true ? [`the former ${name} has not left`] : []))
  })
}
