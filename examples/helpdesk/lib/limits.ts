/** What a ticket may have. The form and the server both check it. */
export const MAX_SUBJECT_LENGTH = 200
export const MAX_MESSAGE_LENGTH = 10_000
export const MAX_ATTACHMENT_BYTES = 10_000_000
export const TOO_LARGE = 'The attachment is larger than 10 MB. Choose a smaller one.'
