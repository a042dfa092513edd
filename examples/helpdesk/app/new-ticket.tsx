'use client'
import { useRouter } from 'next/navigation'
import { useState, type FormEvent, type ReactNode } from 'react'
import { MAX_ATTACHMENT_BYTES, MAX_MESSAGE_LENGTH, MAX_SUBJECT_LENGTH, TOO_LARGE } from '../lib/limits.ts'

type Props = { nonce: string; tags: readonly string[]; children: ReactNode }

/** After a failure, the form keeps all that was entered. */
export function NewTicket({ nonce: first, tags, children }: Props): ReactNode {
  const router = useRouter()
  // Each live update brings another, but a retry must repeat the first.
  const [nonce] = useState(first)
  const [problem, setProblem] = useState('')
  const [isSending, setSending] = useState(false)

  async function submit(event: FormEvent<HTMLFormElement>): Promise<void> {
    event.preventDefault()
    const body = new FormData(event.currentTarget)
    const file = body.get('attachment')
    if (file instanceof File && file.size > MAX_ATTACHMENT_BYTES) return setProblem(TOO_LARGE)
    setProblem('')
    setSending(true)
    try {
      const response = await fetch('/tickets', { method: 'POST', body })
      if (response.redirected) return router.push(response.url)
      setProblem(((await response.json()) as { problem: string }).problem)
    } catch {
      setProblem('The ticket may not have arrived. Submit it again: it will not be filed twice.')
    }
    setSending(false)
  }

  return (
    <form action="/tickets" method="post" encType="multipart/form-data" onSubmit={(event) => void submit(event)}>
      <h2>New ticket</h2>
      <input type="hidden" name="nonce" value={nonce} />
      <label>
        Subject <input name="subject" required maxLength={MAX_SUBJECT_LENGTH} />
      </label>
      <label>
        Message <textarea name="message" rows={2} maxLength={MAX_MESSAGE_LENGTH} />
      </label>
      <fieldset aria-label="Tags">
        {tags.map((tag) => (
          <label key={tag}>
            <input name="tags" type="checkbox" value={tag} /> {tag}
          </label>
        ))}
      </fieldset>
      <label>
        Attachment <input name="attachment" type="file" />
      </label>
      <button type="submit" disabled={isSending}>
        Submit
      </button>
      {problem && <p role="alert">{problem}</p>}
      {children}
    </form>
  )
}
