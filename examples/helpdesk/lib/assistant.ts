/** Stands in for a slow and flaky outside service, such as a language model. */
import { setTimeout as sleep } from 'node:timers/promises'

const DRAFT_MS = Number(process.env.DRAFT_SECONDS ?? 3) * 1_000

export async function draftReply(subject: string, signal: AbortSignal): Promise<string> {
  if (Math.random() < 0.2) throw new Error('the assistant is overloaded')
  console.log('drafting a reply to', JSON.stringify(subject))
  await sleep(DRAFT_MS, undefined, { signal })
  return `Thank you for reporting “${subject}”. We are looking into it.`
}
