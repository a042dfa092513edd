'use server'
import { redirect } from 'next/navigation'
import { requireUser } from '../lib/auth.ts'
import { TAGS } from '../lib/store.ts'
import { createTicket, decide } from '../lib/tickets.ts'

function textOf(form: FormData, name: string, maxLength: number): string {
  const value = form.get(name)
  if (typeof value !== 'string' || value.length > maxLength)
    throw new Error(`${name} has at most ${maxLength} characters`)
  return value
}

export async function submitTicket(form: FormData): Promise<void> {
  await requireUser()
  const file = form.get('attachment')
  const attachment = file instanceof File && file.size > 0 ? file : undefined
  const tags = TAGS.filter((tag) => form.getAll('tags').includes(tag))
  const id = await createTicket(textOf(form, 'subject', 200), textOf(form, 'message', 20_000), tags, attachment)
  redirect(`/tickets/${id}`)
}

export async function submitVerdict(form: FormData): Promise<void> {
  await requireUser()
  await decide(textOf(form, 'ticket', 20), form.get('verdict') === 'approved' ? 'approved' : 'rejected')
}
