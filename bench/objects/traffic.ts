/**
 * Background load: puts and gets objects at full speed until killed, in its own process so that it delays no other
 * client. The argument is the target as JSON. It prints one byte per object put and read.
 */
import { inParallel } from '../operations/row.ts'
import { connectS3, type S3Target } from './s3.ts'
import { contentOf, TRAFFIC_BYTES } from './content.ts'

const WIDTH = 6
/** The number of objects, which are overwritten repeatedly. */
const OBJECTS = 24

const s3 = connectS3(JSON.parse(process.argv[2] ?? '') as S3Target)
const body = contentOf(TRAFFIC_BYTES)
await inParallel(Number.POSITIVE_INFINITY, WIDTH, async (i) => {
  const name = `traffic/${i % OBJECTS}`
  await s3.put(name, body)
  await s3.get(name, TRAFFIC_BYTES)
  process.stdout.write('.')
})
