import { randomUUID } from 'node:crypto'
import Link from 'next/link'
import { notFound, redirect } from 'next/navigation'
import type { ReactNode } from 'react'
import { requireUser } from '../lib/auth.ts'
import { isBadCursor, listsFor } from '../lib/lists.ts'
import { accounts, FREE_CREDITS, TAGS } from '../lib/store.ts'
import { ticketsOf } from '../lib/tickets.ts'
import { LogOut } from './account.tsx'
import { Live } from './live.tsx'
import { NewTicket } from './new-ticket.tsx'

type Props = { searchParams: Promise<Record<string, string | string[] | undefined>> }

export default async function Tickets({ searchParams }: Props): Promise<ReactNode> {
  const user = await requireUser()
  const given = await searchParams
  const [list, after, q] = [given.list ?? 'all', given.after ?? '', given.q ?? ''].map(String)
  const pages = await Promise.all(
    listsFor(user, list, after).map(async ({ name, query, options }) => ({ name, page: await query.page(options) })),
  ).catch((error: unknown) => {
    if (isBadCursor(error, after)) redirect(`/?${new URLSearchParams({ list })}`)
    throw error
  })
  const shown = pages.find(({ name }) => name === list)?.page ?? notFound()
  const { records, next } =
    q.trim() === '' ? shown : { records: await ticketsOf(user).search(q).best({ limit: 20 }), next: undefined }
  const credits = (await accounts.get('assistant'))?.credits ?? FREE_CREDITS
  return (
    <>
      <nav>
        {pages.map(({ name, page }) => (
          <Link key={name} href={{ query: { list: name } }} aria-current={name === list}>
            {name} <span>{page.count}</span>
          </Link>
        ))}
      </nav>
      <section>
        <Live source={`/live?${new URLSearchParams({ list, after })}`} />
        <h1>Tickets</h1>
        <form role="search">
          <input type="search" name="q" defaultValue={q} aria-label="Search" placeholder="Search" />
        </form>
        <ul>
          {records.map(({ id, subject, tags, status }) => (
            <li key={id}>
              <Link href={`/tickets/${id}`}>{subject}</Link>
              <small>{tags.map((tag) => `#${tag}`).join(' ')}</small>
              <span className={`status ${status}`}>{status}</span>
            </li>
          ))}
        </ul>
        {next && <Link href={{ query: { list, after: next } }}>Older</Link>}
      </section>
      <NewTicket nonce={randomUUID()} tags={TAGS}>
        <p>{user.isAgent && `${credits} credits left`}</p>
        <LogOut name={user.name} />
      </NewTicket>
    </>
  )
}
