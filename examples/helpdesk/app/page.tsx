import Link from 'next/link'
import { notFound } from 'next/navigation'
import type { ReactNode } from 'react'
import { requireUser } from '../lib/auth.ts'
import { listsFor, searchTickets } from '../lib/lists.ts'
import { account, FREE_CREDITS, TAGS } from '../lib/store.ts'
import { LogOut } from './account.tsx'
import { submitTicket } from './actions.ts'
import { Live } from './live.tsx'

type Props = { searchParams: Promise<{ list?: string; after?: string; q?: string | string[] }> }

export default async function Tickets({ searchParams }: Props): Promise<ReactNode> {
  const user = await requireUser()
  const { list = 'all', after = '', q = '' } = await searchParams
  const pages = await Promise.all(
    listsFor(list, after).map(async ({ name, query, options }) => ({ name, page: await query.page(options) })),
  )
  const shown = pages.find(({ name }) => name === list)?.page ?? notFound()
  const { entries, next } = q === '' ? shown : { entries: await searchTickets(String(q)), next: undefined }
  const credits = (await account.get('credits'))?.value ?? FREE_CREDITS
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
          {entries.map(({ key, value }) => (
            <li key={key}>
              <Link href={`/tickets/${key}`}>{value.subject}</Link>
              <small>{value.tags.map((tag) => `#${tag}`).join(' ')}</small>
              <span className={`status ${value.status}`}>{value.status}</span>
            </li>
          ))}
        </ul>
        {next && <Link href={{ query: { list, after: next } }}>Older</Link>}
      </section>
      <form action={submitTicket}>
        <h2>New ticket</h2>
        <label>
          Subject <input name="subject" required maxLength={200} />
        </label>
        <label>
          Message <textarea name="message" rows={2} maxLength={10_000} />
        </label>
        <fieldset aria-label="Tags">
          {TAGS.map((tag) => (
            <label key={tag}>
              <input name="tags" type="checkbox" value={tag} /> {tag}
            </label>
          ))}
        </fieldset>
        <label>
          Attachment <input name="attachment" type="file" />
        </label>
        <button type="submit">Submit</button>
        <p>{credits} credits left</p>
        <LogOut name={user.name} />
      </form>
    </>
  )
}
