# A later version of the example's table.
resource "aws_dynamodb_table" "orders" {
  table_class = "STANDARD_INFREQUENT_ACCESS"
  tags        = { owner = "billing" }

  on_demand_throughput {
    max_read_request_units  = 100
    max_write_request_units = 50
  }

  global_secondary_index {
    name            = "by-customer-and-id"
    projection_type = "KEYS_ONLY"
    key_schema {
      attribute_name = "customer"
      key_type       = "HASH"
    }
    key_schema {
      attribute_name = "id"
      key_type       = "RANGE"
    }
  }
}
