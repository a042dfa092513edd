'use server'
import { notFound } from 'next/navigation'
import { requireUser } from '../lib/auth.ts'
import { decide } from '../lib/tickets.ts'

export async function submitVerdict(form: FormData): Promise<void> {
  const { isAgent } = await requireUser()
  const id = form.get('ticket')
  if (!isAgent || typeof id !== 'string') notFound()
  await decide(id, form.get('verdict') === 'approved' ? 'approved' : 'rejected')
}
