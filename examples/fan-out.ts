/**
 * A document pipeline as one function of durable steps: split, translate and debit each page, merge, and wait three days
 * for an approval. A worker may be killed at any line. `skein queue show documents ID` shows how far a document has come.
 */
import { randomUUID } from 'node:crypto'
import { fileURLToPath } from 'node:url'
import { Skein, type Client, type Job } from 'skein'
import { endpoints } from './endpoints.ts'

type Document = { readonly account: string; readonly text: string }
export type Translate = (text: string, idempotencyKey: string) => Promise<string>

const CENTS_PER_PAGE = 5

/** Starts the workers, and returns the function that stops them. */
export function startWorkers(client: Client, translate: Translate): () => Promise<unknown> {
  const pages = client.queue<Document, string>('pages')
  const balances = client.with<number>({ prefix: 'balances/' })
  const drafts = client.with<string>({ prefix: 'drafts/' })
  const approvals = client.with<string>({ prefix: 'approvals/' })

  /** The write commits with the step's checkpoint, and so exactly once. */
  const book = async (job: Job<Document>, name: string, cents: number) =>
    job.step(name, async (step) =>
      step.transact(async (tx) => {
        const balance = ((await tx.get(balances, job.value.account)) ?? 0) + cents
        if (balance < 0) step.fail(new Error('out of credit'), { final: true })
        tx.do(balances.op.put(job.value.account, balance))
      }),
    )

  async function processDocument(job: Job<Document>): Promise<string> {
    const { account, text } = job.value
    const parts = await job.step('split', () => text.split('\f').map((page) => ({ account, text: page })))
    const outcomes = await job.map('pages', pages, parts)
    const translated = outcomes.flatMap(({ result }) => result ?? [])
    const failed = outcomes.find(({ error }) => error !== undefined)
    if (failed !== undefined) {
      await book(job, 'refund', translated.length * CENTS_PER_PAGE)
      return `failed: ${failed.error}`
    }
    await job.step('merge', async () => void (await drafts.put(job.id, translated.join('\f'))))
    const approver = await job.waitFor('approval', async (tx) => tx.get(approvals, job.id), { timeout: '3d' })
    if (approver !== undefined) return `approved by ${approver}`
    await job.step('discard', async () => void (await drafts.delete(job.id)))
    return 'expired'
  }

  async function processPage(job: Job<Document>): Promise<string> {
    // The call may be repeated, always with the same key.
    const text = await job.step('translate', async (step) => translate(job.value.text, step.idempotencyKey), {
      attempts: 5,
    })
    await book(job, 'debit', -CENTS_PER_PAGE)
    return text
  }

  const options = { concurrency: 8, onError: (error: unknown) => console.log(String(error)) }
  const workers = [client.queue<Document>('documents').work(processDocument, options), pages.work(processPage, options)]
  return async () => Promise.all(workers.map(async (worker) => worker.stop()))
}

/** An event is a key, so it may also come before the wait. */
export async function approve(client: Client, id: string, approver: string): Promise<void> {
  const approvals = client.with<string>({ prefix: 'approvals/' })
  await client.txn().do(approvals.op.put(id, approver), client.queue('documents').op.wake(id)).commit()
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  await using client = Skein.connect({ endpoints })
  const documents = client.queue<Document, string>('documents')
  const balances = client.with<number>({ prefix: 'balances/' })
  await documents.configure({ keepDone: '1d' })
  let calls = 0
  const stop = startWorkers(client, async (text) => {
    if (++calls % 3 === 0) throw Object.assign(new Error('the translator is busy'), { status: 503 })
    return text.toUpperCase()
  })
  const account = randomUUID()
  await balances.put(account, 100)
  const id = await documents.push({ account, text: 'one\ftwo\fthree\ffour' }, { keepResult: '1d' })
  await approve(client, id, 'ann')
  console.log(`${await documents.result(id)}, ${(await balances.get(account))?.value} cents left`)
  console.log(`see its steps: skein queue show documents ${id}`)
  await stop()
}
