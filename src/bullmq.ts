/** The `skein/bullmq` entry point: a back end for BullMQ 6. It loads the client only. */
import type { QueueBaseOptions } from 'bullmq'
import { openBackend, type BackendRole, type SkeinBackend, type SkeinConnection } from './client/bullmq/index.ts'
import { connect } from './connect.ts'
import { applicationMs, requireBullmq } from './platform/world/node/index.ts'

export type { SkeinBackend, SkeinConnection }

/**
 * Makes BullMQ keep its jobs in Skein. Experimental. `connection` has the options of `Skein.connect`, or a `client`.
 *
 * ```ts
 * const { Queue, Worker } = withBackend(createSkeinBackend)
 * const queue = new Queue('mails', { connection: { endpoints: ['127.0.0.1:7701'] } })
 * ```
 */
export function createSkeinBackend(
  name: string,
  options: QueueBaseOptions<SkeinConnection>,
  role: BackendRole = {},
): SkeinBackend {
  return openBackend({ applicationMs, loadBullmq: requireBullmq, connect }, name, options, role)
}
