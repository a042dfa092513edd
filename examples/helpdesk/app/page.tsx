import Link from 'next/link'
import { connection } from 'next/server'
import type { ReactNode } from 'react'
import { account, FREE_CREDITS, tickets } from '../lib/store.ts'
import { submitTicket } from './actions.ts'

export default async function Tickets(): Promise<ReactNode> {
  await connection() // no prerendering: a build has no store
  const newestFirst = (await tickets.scan().all()).toSorted((a, b) => b.value.createdMs - a.value.createdMs)
  const credits = (await account.get('credits'))?.value ?? FREE_CREDITS
  return (
    <>
      <section>
        <h1>Tickets</h1>
        <ul>
          {newestFirst.map(({ key, value }) => (
            <li key={key}>
              <Link href={`/tickets/${key}`}>{value.subject}</Link>
              <span className={`status ${value.status}`}>{value.status}</span>
            </li>
          ))}
        </ul>
      </section>
      <form action={submitTicket}>
        <h2>New ticket</h2>
        <label>
          Subject <input name="subject" required maxLength={200} />
        </label>
        <label>
          Message <textarea name="message" rows={4} maxLength={10_000} />
        </label>
        <label>
          Attachment <input name="attachment" type="file" />
        </label>
        <button type="submit">Submit</button>
        <p>{credits} credits left</p>
      </form>
    </>
  )
}
