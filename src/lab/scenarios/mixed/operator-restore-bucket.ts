/**
 * `skein restore --bucket --to`: restores objects into a bucket that has some, while an application overwrites one.
 * It also tries a public bucket, where the check `published` demands that an anonymous reader gets none of them.
 */
import { parseHttpDate, type Signer } from '../../../objects/s3/index.ts'
import type { ObjectCounts, SaveReport } from '../../../ops/backup/index.ts'
import { previewObjects, restoreBucket, type ObjectsSource, type Restore } from '../../../ops/restore/index.ts'
import { failure, refuse, SkeinError, text, utf8 } from '../../../platform/base/index.ts'
import { openRestore } from '../backup-commands.ts'
import { openBucket, sendS3Request, type SimS3Request, type SimS3Response } from '../s3-client.ts'
import { TINY_PACKS } from '../s3-packs.ts'
import { backupsOf, completeBackup, type OperatorBackups } from './backup-model.ts'
import type { CommandProcess } from './command-process.ts'
import type { MixedOperator, OperatorStage } from './operator.ts'
import { eventually, hasCode } from './retry.ts'

const SAVED_BUCKET = 'archive'
const NAMES = ['a', 'b', 'c', 'd', 'e'] as const
/** Every other object is too large to be stored inline. The others fill a pack together. */
const savedBody = (name: string): string => `saved ${name} `.repeat(name.charCodeAt(0) % 2 === 0 ? 100 : 2_500)
const ALLOW_PUBLIC_CHANCE = 0.3
const RESTORE_STEPS = 14

export const SMALL_CHUNKS: NonNullable<MixedOperator['server']> = {
  tuning: { files: { inlineBytes: 1_024, chunkBytes: 16_384, blockBytes: 1_024, ...TINY_PACKS, packBytes: 1_600 } },
}

type Objects = (request: SimS3Request) => Promise<SimS3Response>

/** Sends S3 requests, and repeats them through faults, at any of the endpoints. */
export function objectsAt(
  { stage, insist }: OperatorStage,
  endpoints: readonly string[],
  signer: Signer | undefined,
): Objects {
  const { world } = stage.simulation.process('model')
  let [requests, attempts, skewMs] = [0, 0, 0]
  const clock = { ...world.clock, wallMs: () => world.clock.wallMs() + skewMs }
  return async (request) => {
    const fields = { 'amz-sdk-invocation-id': `${signer?.id} ${requests++}` }
    return insist(async () => {
      const address = endpoints[attempts++ % endpoints.length] ?? ''
      const response = await sendS3Request({ network: world.network, clock }, address, signer, { ...request, fields })
      if (response.status === 200 || response.status === 404) return response
      // As the AWS SDKs do, adopt the time of a server that rejects the signature's.
      const serverMs = parseHttpDate(response.fields.get('date') ?? '')
      if (response.status === 403 && serverMs !== undefined) skewMs = serverMs - world.clock.wallMs()
      throw new SkeinError(failure('no-leader', `${address} answers the S3 ${request.method} with ${response.status}`))
    })
  }
}

/** Creates a bucket with known objects. Resolves with an access key. */
export async function fillBucket(operator: OperatorStage, bucket: string): Promise<Signer> {
  const { stage, client } = operator
  const signer = await openBucket(client, bucket, async (ms) => stage.simulation.sleep(ms))
  const send = objectsAt(operator, stage.cluster.endpoints, signer)
  const put = async (name: string): Promise<void> => {
    // 404 comes from a server that has not seen the new bucket yet.
    while ((await send({ method: 'PUT', path: `/${bucket}/${name}`, body: utf8(savedBody(name)) })).status !== 200);
  }
  await Promise.all(NAMES.map(put))
  return signer
}

/** Compares a bucket with what `fillBucket` has written, apart from the objects in `changed`. */
export async function bucketDifferences(
  send: Objects,
  bucket: string,
  changed: ReadonlyMap<string, string> = new Map(),
): Promise<string[]> {
  const problems: string[] = []
  for (const name of NAMES) {
    const { status, body } = await send({ method: 'GET', path: `/${bucket}/${name}` })
    const [found, expected] = [status === 200 ? text(body) : 'missing', changed.get(name) ?? savedBody(name)]
    if (found !== expected) problems.push(`${bucket}/${name} is ${found.slice(0, 20)}, not ${expected.slice(0, 20)}`)
  }
  return problems
}

export const RESTORE_BUCKET: MixedOperator = {
  name: 'restore-bucket',
  rounds: 2,
  // Enabling authentication invalidates the model's access key.
  excludes: ['quota', 'auth'],
  server: SMALL_CHUNKS,
  start(operator) {
    const backups = backupsOf(operator, 'restore-bucket')
    const prepare = async () => ({
      signer: await fillBucket(operator, SAVED_BUCKET),
      snapshot: await completeBackup(operator, backups),
    })
    let prepared: ReturnType<typeof prepare> | undefined
    return {
      async act(round) {
        const { signer, snapshot } = await (prepared ??= prepare())
        if (snapshot === undefined) return
        if (round > 1) await restoreOnce(operator, backups, snapshot, signer)
        else await restoreIntoPublic(operator, backups, snapshot)
      },
    }
  },
}

/** Full disks are a fault that heals. */
function unlessFull(error: unknown): false {
  if (!hasCode(error, 'quota-exceeded')) throw error
  return false
}

async function open(
  process: CommandProcess,
  backups: OperatorBackups,
  snapshot: SaveReport,
): Promise<{ readonly restore: Restore; readonly objects: ObjectsSource }> {
  const restore = await backups.within(process, async (context) => openRestore(process, context, snapshot.name))
  return { restore, objects: restore.objects ?? refuse('not-found', `the snapshot ${snapshot.name} has no objects`) }
}

/** With `--allow-public` the reader must get the one public object, which shows that it could. */
async function restoreIntoPublic(
  operator: OperatorStage,
  backups: OperatorBackups,
  snapshot: SaveReport,
): Promise<void> {
  const { stage, client, draw, pick, insist, perform, report, count } = operator
  const to = 'showcase'
  if (!(await eventually(stage, async () => client.buckets.create(to).then(() => true, unlessFull)))) return
  const prefix = pick('public prefix', NAMES)
  await insist(async () => client.buckets.makePublic(to, { prefix }))
  const allowsPublic = draw('allow public') < ALLOW_PUBLIC_CHANCE
  const title = `restore DIR --bucket ${SAVED_BUCKET} --to ${to}${allowsPublic ? ' --allow-public' : ''}`
  await perform({
    title,
    steps: RESTORE_STEPS,
    isAuxiliary: true,
    async run(process) {
      const { restore, objects } = await open(process, backups, snapshot)
      return restoreBucket({ ...restore, allowsPublic }, objects, { start: `${SAVED_BUCKET}/`, to })
    },
    retries: ({ code }) => code === 'lease-lost' || code === 'quota-exceeded',
    allows: ({ code }) => code === 'invalid-request' && !allowsPublic,
  })
  count('publicRestores')
  const anonymous = objectsAt(operator, stage.cluster.endpoints, undefined)
  for (const name of NAMES) {
    const { status } = await anonymous({ method: 'HEAD', path: `/${to}/${name}` })
    if ((status === 200) !== (allowsPublic && name === prefix))
      report(`published: ${title}: an anonymous reader gets ${status} for ${name}`)
  }
}

async function restoreOnce(
  operator: OperatorStage,
  backups: OperatorBackups,
  snapshot: SaveReport,
  signer: Signer,
): Promise<void> {
  const { stage, client, draw, pick, insist, perform, report, count } = operator
  const to = 'archive-again'
  const send = objectsAt(operator, stage.cluster.endpoints, signer)
  const changed = new Map<string, string>()
  const overwrite = async (name: string, body: string): Promise<void> => {
    const { status } = await send({ method: 'PUT', path: `/${to}/${name}`, body: utf8(body) })
    if (status === 200) changed.set(name, body)
  }
  const isCreated = await eventually(stage, async () => client.buckets.create(to).then(() => true, unlessFull))
  if (!isCreated) return report(`terminates: the bucket ${to} cannot be created after the disks have room again`)
  await overwrite(NAMES[0], 'older than the restore')
  const liveName = draw('live') < 0.5 ? pick('live name', NAMES.slice(1)) : undefined
  let live: Promise<void> | undefined
  const options = { start: `${SAVED_BUCKET}/`, to }
  const title = `restore DIR --bucket ${SAVED_BUCKET} --to ${to}`
  const result = await perform<ObjectCounts>({
    title,
    steps: RESTORE_STEPS,
    async run(process) {
      const { restore, objects } = await open(process, backups, snapshot)
      if (liveName !== undefined)
        live ??= stage.simulation.sleep(draw('live delay') * 20).then(async () => overwrite(liveName, 'live'))
      return (await restoreBucket(restore, objects, options)).report
    },
    async dryRun(process) {
      const { restore, objects } = await open(process, backups, snapshot)
      const plan = await previewObjects(restore, objects, options)
      if (plan.refusal !== undefined) throw new SkeinError(plan.refusal)
      return plan
    },
    predicted: ({ files, kept, damaged }) =>
      `${liveName === undefined ? `${files} new, ${kept.length} kept` : files + kept.length}, ${damaged.length} damaged`,
    retries: ({ code }) => code === 'lease-lost' || code === 'quota-exceeded',
    async state() {
      await live
      return `${(await insist(async () => client.buckets.size(to))).files} objects`
    },
  })
  await live
  if (result.type !== 'done') return
  count('restores')
  for (const problem of await bucketDifferences(send, to, changed)) report(`outcome: ${title}: ${problem}`)
}
