/** Stands in for a slow outside service, such as a language model. */
import { setTimeout as sleep } from 'node:timers/promises'

export async function draftReply(subject: string, signal: AbortSignal): Promise<string> {
  console.log('drafting a reply to', JSON.stringify(subject))
  await sleep(3_000, undefined, { signal })
  return `Thank you for reporting “${subject}”. We are looking into it.`
}
