/** Moves the applications to empty disks as the embedding guide says: one at a time, waiting only for readiness. */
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
/** A size by which their blobs can be found on a disk. */
const LARGE_BYTES = 500_000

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
    const { cluster, root } = soak
    for (let i = 0; i < LARGE_OBJECTS; i++)
      await retry(async () => root.bucket(BUCKET).put(`stock/large-${i}`, String(i).repeat(LARGE_BYTES)))
    const blobs = blobsIn(cluster.directory, LARGE_BYTES)
    const run = async (): Promise<void> => {
      await cluster.awaitHealthy('/readyz')
      for (const server of cluster.layout.embedded) if (server !== SPARED_SERVER) await move(soak, server, blobs)
      await awaitNoProblems(async () => {
        const { members } = await root.memberList({ linearizable: true })
        return members.flatMap(({ name, leaves }) => (leaves === true ? [`the former ${name} has not left`] : []))
      })
    }
    return { procedures: [{ name: 'the applications move to empty disks', run }] }
  },
}

async function move(soak: Soak, server: number, largeBlobs: ReadonlySet<string>): Promise<void> {
  const { cluster, root } = soak
  const name = serverName(server)
  const disk = join(cluster.directory, name)
  const { id: former } = await memberOf(root, server)
  await stopGracefully(soak, server)
  rmSync(disk, { recursive: true })
  cluster.processes[server]?.start(cluster.commandOf(server, { replaceLostDisk: true }))
  await cluster.awaitHealthy('/readyz')
  const blobs = [...blobsIn(disk, LARGE_BYTES)].filter((blob) => largeBlobs.has(blob)).length
  const spaces = await retry(async () => listSpaces(root))
  for (const problem of checkReady({ former, spaces, blobs })) soak.fail(`${name} is ready too early: ${problem}`)
  soak.log(`${name} is ready on its new disk`)
  soak.reached('moves to empty disks')
}
