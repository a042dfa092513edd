/** The names that the soak's application and its producers share. */
import { type Client, codecs, type JobQueue, type View } from '../../../src/client/index.ts'

/** The BullMQ queue. A job's result is the number of its children that had completed when it started. */
export const MAILS = 'mails'
export type Mail = { readonly isSlow: boolean }

export const ticksOf = (client: Client): JobQueue<string> => client.queue('ticks', codecs.text)

/** A tick's completion writes `VALUE/JOB-ID` here, so that the key's version shows a second one. */
export const tickRunsOf = (client: Client): View<string> => client.with({ codec: codecs.text, prefix: 'tick-runs/' })
