# The URL of the KvStore's DynamoDB port. An override file cannot declare a variable.
variable "endpoint" {
  type = string
}
